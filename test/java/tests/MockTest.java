package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.test.context.SpringBootTest;

/** Asks for a mock that the other classes do not have. */
@SpringBootTest
class MockTest {
  @RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment("bank");

  @Test
  void hasItsMock() {
    assertEquals(List.of(), dapr.received("bank"));
  }
}
