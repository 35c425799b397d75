package shop;

import io.dapr.client.DaprClient;
import io.dapr.client.DaprClientBuilder;
import io.dapr.client.domain.CloudEvent;
import java.math.BigDecimal;
import java.util.List;
import java.util.Map;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.*;
import reactor.util.context.Context;

/** Charges for orders, and writes an invoice for each sale. */
@SpringBootApplication
@RestController
public class Billing {
  record Sale(String orderId, String item, BigDecimal total) {}

  private static final String STORE = "statestore";
  private static final Logger LOG = LoggerFactory.getLogger(Billing.class);

  private final DaprClient dapr = new DaprClientBuilder().build();

  public static void main(String[] args) {
    SpringApplication.run(Billing.class, args);
  }

  @GetMapping("/dapr/subscribe")
  List<Map<String, String>> subscribe() {
    return List.of(Map.of("pubsubname", "pubsub", "topic", "sales", "route", "/sales"));
  }

  // Calls and events can arrive twice. Both handlers write under the order's ID, so a repeat changes nothing.
  // Give that ID to a real payment provider as the idempotency key.
  @PutMapping("/charges/{id}")
  void charge(@PathVariable String id, @RequestBody Sale sale, @RequestHeader(defaultValue = "") String traceparent) {
    save("charge-" + id, sale.total(), traceparent);
  }

  @PostMapping("/sales")
  void writeInvoice(@RequestBody CloudEvent<Sale> event, @RequestHeader(defaultValue = "") String traceparent) {
    var sale = event.getData();
    save("invoice-" + sale.orderId(), sale, traceparent);
    LOG.info("Invoice for order {}: {}, {}", sale.orderId(), sale.item(), sale.total());
  }

  @GetMapping("/invoices/{id}")
  ResponseEntity<Sale> getInvoice(@PathVariable String id) {
    return ResponseEntity.ofNullable(dapr.getState(STORE, "invoice-" + id, Sale.class).block().getValue());
  }

  @GetMapping("/healthz")
  void checkHealth() {}

  /** Forwards the request's trace context, so that one order is one trace. */
  private void save(String key, Object value, String traceparent) {
    dapr.saveState(STORE, key, value).contextWrite(Context.of("traceparent", traceparent)).block();
  }
}
