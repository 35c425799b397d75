package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.dapr.workflows.client.DaprWorkflowClient;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

/** Uses the beans and the worker that an earlier class has created. */
@SpringBootTest
class DeliveryTest {
  @RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment();
  @Autowired DaprWorkflowClient workflows;

  @Nested
  class AtFirst {
    @Test
    void nothingIsShipped() {
      assertEquals("", dapr.request("", "/v1.0/state/statestore/shipped", null));
    }
  }

  @Nested
  class AfterADay {
    @Test
    void theOrderIsShipped() {
      var id = workflows.scheduleNewWorkflow(Delivery.class, 1);
      dapr.advance("1d");
      assertEquals(id, dapr.request("", "/v1.0/state/statestore/shipped", null));
    }
  }
}
