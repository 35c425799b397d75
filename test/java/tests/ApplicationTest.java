package shop;

import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.SpringBootTest;

/** The test that every new Spring Boot project has. It lacks the environment. */
@SpringBootTest
class ApplicationTest {
  @Test
  void contextLoads() {}
}
