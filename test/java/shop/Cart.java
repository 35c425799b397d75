package shop;

import io.dapr.client.DaprClientBuilder;

@SuppressWarnings("try") // DaprClient.close declares Exception, which includes InterruptedException.
public class Cart {
  public static void main(String[] args) throws Exception {
    try (var client = new DaprClientBuilder().build()) {
      client.saveState("statestore", "cart", "3 hats").block();
      System.out.println(client.getState("statestore", "cart", String.class).block().getValue());
    }
  }
}
