package shop;

import io.dapr.client.DaprClientBuilder;

@SuppressWarnings("try") // DaprClient.close declares Exception, which includes InterruptedException.
public class Pay {
  public static void main(String[] args) throws Exception {
    try (var client = new DaprClientBuilder().build()) {
      var key = client.getSecret("vault", "STRIPE_KEY").block().get("STRIPE_KEY");
      System.out.println("paying with " + key);
    }
  }
}
