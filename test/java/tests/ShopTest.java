package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.dapr.client.DaprBodyPublishers;
import io.dapr.client.DaprClient;
import io.dapr.client.domain.JobSchedule;
import io.dapr.client.domain.ScheduleJobRequest;
import io.dapr.workflows.client.DaprWorkflowClient;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

/** Uses each building block. The app runs in the test's JVM, and the sidecar calls it there. */
@SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.DEFINED_PORT)
class ShopTest {
  @RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment();
  @Autowired DaprClient client;
  @Autowired DaprWorkflowClient workflows;

  @Test
  void anInvocationPublishesAnEventThatReachesAnActor() throws Exception {
    var shop = client.invokeHttpClient("shop");
    var sale = shop.newRequestBuilder("sell").header("Content-Type", "application/json")
        .POST(DaprBodyPublishers.json(new Routes.Sale("hat", 2))).build();
    assertEquals("24", shop.send(sale, BodyHandlers.ofString()).body());
    dapr.quiet();
    assertEquals("3", callActor("Counter/hat/method/add", 1));
  }

  @Test
  void aReminderFires() {
    callActor("Basket/ada/method/put", "hat");
    assertEquals("true", callActor("Basket/ada/method/has", "hat"));
    dapr.advance("1h");
    assertEquals("false", callActor("Basket/ada/method/has", "hat"));
  }

  @Test
  void aJobFires() {
    var job = new ScheduleJobRequest("restock", JobSchedule.fromPeriod(Duration.ofHours(1)));
    client.scheduleJob(job.setData("hat".getBytes(StandardCharsets.UTF_8))).block();
    dapr.advance("1h");
    assertEquals("hat", client.getState("statestore", "restocked", String.class).block().getValue());
  }

  // The manual warns of this fault. Remove the warning when a newer SDK fails this test.
  @Test
  void theSdkEndsATimerOf30DaysAfter3() {
    assertCompletesAfter(3, workflows.scheduleNewWorkflow(Delivery.class, 30));
  }

  @Test
  void aLoopOfTimersLasts30Days() {
    assertCompletesAfter(30, workflows.scheduleNewWorkflow(Renewal.class));
  }

  private void assertCompletesAfter(int days, String id) {
    dapr.advance((days - 1) + "d");
    assertEquals("RUNNING", workflows.getWorkflowState(id, false).getRuntimeStatus().name());
    dapr.advance("1d");
    assertEquals("COMPLETED", workflows.getWorkflowState(id, false).getRuntimeStatus().name());
  }

  private static String callActor(String path, Object data) {
    return dapr.request("", "/v1.0/actors/" + path, data).toString();
  }
}
