package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.dapr.client.DaprClient;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest
class CartTest {
  @RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment();
  @Autowired DaprClient client;

  @Test
  void savesTheCart() {
    client.saveState("statestore", "cart", "2 caps").block();
    assertEquals("2 caps", dapr.request("", "/v1.0/state/statestore/cart", null));
  }
}
