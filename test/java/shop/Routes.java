package shop;

import io.dapr.Topic;
import io.dapr.actors.ActorId;
import io.dapr.actors.client.ActorClient;
import io.dapr.actors.client.ActorProxyBuilder;
import io.dapr.client.DaprClient;
import io.dapr.client.domain.CloudEvent;
import java.nio.charset.StandardCharsets;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

/** The handlers of invocations, events and jobs. */
@RestController
public class Routes {
  public record Sale(String item, int count) {}

  private final DaprClient client;
  private final ActorProxyBuilder<Adder> counters;

  Routes(DaprClient client, ActorClient actors) {
    this.client = client;
    this.counters = new ActorProxyBuilder<>("Counter", Adder.class, actors);
  }

  @PostMapping("/sell")
  int sell(@RequestBody Sale sale) {
    client.publishEvent("pubsub", "sales", sale).block();
    return 12 * sale.count();
  }

  @Topic(pubsubName = "pubsub", name = "sales")
  @PostMapping("/sales")
  void count(@RequestBody CloudEvent<Sale> event) {
    counters.build(new ActorId(event.getData().item())).add(event.getData().count());
  }

  @PostMapping("/job/restock")
  void restock(@RequestBody byte[] item) {
    client.saveState("statestore", "restocked", new String(item, StandardCharsets.UTF_8)).block();
  }
}
