package shop;

import io.dapr.client.DaprClientBuilder;
import io.dapr.workflows.client.DaprWorkflowClient;
import io.dapr.workflows.client.WorkflowState;
import io.dapr.workflows.runtime.WorkflowRuntime;
import io.dapr.workflows.runtime.WorkflowRuntimeBuilder;
import java.util.List;
import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.http.HttpStatus;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.util.StringUtils;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.RestClient;
import org.springframework.web.server.ResponseStatusException;

/** Takes orders, and runs a workflow for each. */
@SpringBootApplication
@RestController
public class Orders {
  record Progress(String status, String result) {}

  private final DaprWorkflowClient workflows = new DaprWorkflowClient();
  private final RestClient sidecar = RestClient.builder()
      .requestFactory(new SimpleClientHttpRequestFactory())
      .baseUrl("http://127.0.0.1:" + System.getenv("DAPR_HTTP_PORT"))
      .defaultHeader("dapr-api-token", System.getenv().getOrDefault("DAPR_API_TOKEN", ""))
      .build();

  public static void main(String[] args) {
    // The worker starts last, so that it cannot keep a failed app alive.
    SpringApplication.run(Orders.class, args).getBean(WorkflowRuntime.class).start(false);
  }

  @Bean
  WorkflowRuntime worker() {
    return new WorkflowRuntimeBuilder()
        .registerWorkflow("Checkout", Checkout.class)
        .registerActivity("Charge", new Checkout.Charge(sidecar))
        .registerActivity("Announce", new Checkout.Announce(new DaprClientBuilder().build()))
        .build();
  }

  @PostMapping("/orders")
  @ResponseStatus(HttpStatus.ACCEPTED)
  Map<String, String> placeOrder(@RequestBody Checkout.Order order, @RequestHeader(defaultValue = "") String traceparent) {
    var id = order.id();
    var hasId = id != null && id.matches("[A-Za-z0-9-]{1,64}");
    if (!hasId || !StringUtils.hasText(order.item()) || order.total() == null || order.total().signum() <= 0) {
      throw new ResponseStatusException(HttpStatus.BAD_REQUEST, "An order needs an id (letters, digits or dashes), an item and a positive total.");
    }
    // The caller chooses the ID, so a repeated request charges once. This check also covers a late or changed one.
    var earlier = sidecar.get().uri("/v1.0/state/statestore/order-{id}", id)
        .header("traceparent", traceparent).retrieve().body(String.class);
    if (earlier != null) {
      return Map.of("id", id, "note", "This order exists already. Give a new order another id.");
    }
    try {
      // Unlike DaprWorkflowClient, the HTTP API continues the request's trace.
      sidecar.post().uri("/v1.0/workflows/dapr/Checkout/start?instanceID={id}", id)
          .header("traceparent", traceparent).body(order).retrieve().toBodilessEntity();
    } catch (HttpClientErrorException.Conflict _) {
      // An earlier request has started the order.
    }
    sidecar.post().uri("/v1.0/state/statestore").header("traceparent", traceparent)
        .body(List.of(Map.of("key", "order-" + id, "value", order))).retrieve().toBodilessEntity();
    return Map.of("id", id);
  }

  @GetMapping("/orders/{id}")
  Progress getOrder(@PathVariable String id) {
    var state = find(id);
    return new Progress(state.getRuntimeStatus().name(), state.readOutputAs(String.class));
  }

  @PostMapping("/orders/{id}/approve")
  @ResponseStatus(HttpStatus.ACCEPTED)
  Map<String, String> approveOrder(@PathVariable String id) {
    if (find(id).isCompleted()) {
      throw new ResponseStatusException(HttpStatus.NOT_FOUND, "No open order has this ID.");
    }
    workflows.raiseEvent(id, "approval", true);
    return Map.of("id", id);
  }

  @GetMapping("/healthz")
  void checkHealth() {}

  private WorkflowState find(String id) {
    var state = workflows.getWorkflowState(id, true);
    if (state == null || state.getName().isEmpty()) { // The SDK reports a missing instance as running, without a name.
      throw new ResponseStatusException(HttpStatus.NOT_FOUND, "No order has this ID.");
    }
    return state;
  }
}
