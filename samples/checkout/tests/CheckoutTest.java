// Run in the folder above: mvn -f tests test

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.Gson;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class CheckoutTest {
  static final HttpClient client = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
  static Map<?, ?> env = System.getenv();

  /** Gives the class an environment of its own: it asks "dapr test" for one, or starts one. */
  @BeforeAll
  static void up() throws Exception {
    String variables;
    if (env.containsKey("DAPR_TEST_URL")) {
      variables = api("POST", "/environments", "{\"name\": \"CheckoutTest\"}");
    } else {
      var up = new ProcessBuilder("dapr", "test", "up", "-f", "..").redirectError(ProcessBuilder.Redirect.INHERIT).start();
      variables = new String(up.getInputStream().readAllBytes(), "UTF-8");
      assertEquals(0, up.waitFor());
    }
    env = new Gson().fromJson(variables, Map.class);
  }

  @AfterAll
  static void down() throws Exception {
    api("DELETE", "/environment", "");
  }

  @BeforeEach
  void reset() throws Exception {
    api("POST", "/reset", "{\"timeout\": \"2m\"}");
  }

  @Test
  void anApprovalExpiresAfterThreeDays() throws Exception {
    order("a", 50);
    advance("71h");
    assertEquals("RUNNING", status("a"));
    advance("1h");
    assertEquals("FAILED", status("a"));
  }

  @Test
  void aPaymentThatFailsTwiceIsTriedAgain() throws Exception {
    api("POST", "/faults", "{\"app\": \"payment\", \"name\": \"charges\", \"kind\": \"error\", \"count\": 2}");
    order("b", 2);
    advance("1m"); // the workflow pauses before each retry
    assertEquals("COMPLETED", status("b"));
  }

  static void order(String id, int count) throws Exception {
    var order = new Gson().toJson(Map.of("id", id, "item", "hat", "count", count));
    call(request("POST", "http://127.0.0.1:" + env.get("DAPR_HTTP_PORT") + "/v1.0/invoke/shop/method/orders", order));
    api("POST", "/quiet", "{\"timeout\": \"2m\"}");
  }

  static void advance(String by) throws Exception {
    api("POST", "/advance", new Gson().toJson(Map.of("by", by, "timeout", "2m")));
  }

  static Object status(String id) throws Exception {
    var workflow = call(request("GET", env.get("DAPR_TEST_HTTP_SHOP") + "/v1.0/workflows/dapr/" + id, ""));
    return new Gson().fromJson(workflow, Map.class).get("runtimeStatus");
  }

  /** Calls the test API. */
  static String api(String method, String path, String body) throws Exception {
    return call(request(method, env.get("DAPR_TEST_URL") + path, body).header("Authorization", "Bearer " + env.get("DAPR_TEST_TOKEN")));
  }

  static HttpRequest.Builder request(String method, String url, String body) {
    return HttpRequest.newBuilder(URI.create(url)).method(method, HttpRequest.BodyPublishers.ofString(body)).header("Content-Type", "application/json");
  }

  static String call(HttpRequest.Builder request) throws Exception {
    var answer = client.send(request.build(), HttpResponse.BodyHandlers.ofString());
    assertTrue(answer.statusCode() < 300, answer.body());
    return answer.body();
  }
}
