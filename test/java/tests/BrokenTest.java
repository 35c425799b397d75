package shop;

import io.dapr.client.DaprClient;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

/** Fails on purpose, after Spring has created the beans at the earliest possible time. */
@SpringBootTest
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class BrokenTest {
  @RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment();
  @Autowired DaprClient client;

  @Test
  void fails() {
    client.saveState("statestore", "shipped", "by a failed test").block();
    dapr.fault("error", Map.of("component", "statestore", "count", 1));
    client.deleteState("statestore", "shipped").block();
  }
}
