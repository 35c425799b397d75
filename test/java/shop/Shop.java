package shop;

import io.dapr.actors.runtime.ActorRuntime;
import io.dapr.spring.workflows.config.EnableDaprWorkflows;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** A Spring Boot app that reads none of the variables of Dapr itself. */
@SpringBootApplication
@EnableDaprWorkflows
public class Shop {
  Shop(ActorRuntime actors) {
    actors.registerActor(Counter.class);
    actors.registerActor(Basket.class);
  }

  public static void main(String[] args) {
    SpringApplication.run(Shop.class, args);
  }
}
