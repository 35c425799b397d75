package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class CheckoutTest {
  /** Runs the apps of dapr.yaml, with empty stores and a virtual clock. */
  @RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment();

  @Test
  void anApprovedOrderGetsAnInvoice() {
    var id = order("piano", 5000);
    dapr.invoke("orders", "orders/" + id + "/approve", Map.of());
    dapr.quiet();

    assertEquals("paid", result(id));
    assertEquals(5000.0, call("billing", "invoices/" + id, null).get("total"));
  }

  @Test
  void aLargeOrderExpiresAfterThreeDays() {
    var id = order("piano", 5000);
    dapr.advance("71h");
    assertNull(result(id));

    dapr.advance("1h");
    assertEquals("expired", result(id));
    assertEquals(List.of(), dapr.calls("orders", "billing"));
  }

  @Test
  void anOrderOutlastsAnOutageOfBilling() {
    dapr.fault("error", Map.of("app", "billing", "count", 5));
    var id = order("hat", 20);
    dapr.advance("1h");

    assertEquals("paid", result(id));
    assertEquals(6, dapr.calls("orders", "billing").size());
    assertEquals(1, dapr.events("sales").size());
  }

  private static String order(String item, int total) {
    return (String) call("orders", "orders", Map.of("id", item + "-1", "item", item, "total", total)).get("id");
  }

  private static String result(String id) {
    return (String) call("orders", "orders/" + id, null).get("result");
  }

  private static Map<?, ?> call(String app, String method, Object data) {
    return (Map<?, ?>) dapr.invoke(app, method, data);
  }
}
