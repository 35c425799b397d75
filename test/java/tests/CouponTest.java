package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class CouponTest {
  @RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment();

  @Test
  void aCouponExpires() {
    var coupon = Map.of("key", "coupon", "value", 10, "metadata", Map.of("ttlInSeconds", "2592000"));
    dapr.request("", "/v1.0/state/statestore", List.of(coupon));
    dapr.advance("30d");
    assertEquals("", dapr.request("", "/v1.0/state/statestore/coupon", null));
  }
}
