import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import io.dapr.actors.ActorId;
import io.dapr.actors.runtime.AbstractActor;
import io.dapr.actors.runtime.ActorRuntime;
import io.dapr.actors.runtime.ActorRuntimeContext;
import java.io.IOException;
import java.net.InetSocketAddress;
import reactor.core.publisher.Mono;

/** An actor that keeps its total in a field, and saves it again when it is deactivated. See reset_test.go. */
public class Till extends AbstractActor implements Booking {
  private int total;

  public Till(ActorRuntimeContext<Till> context, ActorId id) {
    super(context, id);
  }

  @Override
  protected Mono<Void> onActivate() {
    var state = getActorStateManager();
    total = state.contains("total").block() ? state.get("total", int.class).block() : 0;
    return super.onActivate();
  }

  @Override
  protected Mono<Void> onDeactivate() {
    return getActorStateManager().set("total", total);
  }

  public int book() {
    getActorStateManager().set("total", ++total).block();
    return total;
  }

  public static void main(String[] args) throws IOException {
    ActorRuntime.getInstance().registerActor(Till.class);
    var server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(System.getenv("APP_PORT"))), 0);
    server.createContext("/dapr/config", exchange -> respond(exchange, 200, ActorRuntime.getInstance().serializeConfig()));
    server.createContext("/actors/", Till::serve);
    server.start();
  }

  /** Passes a request to the SDK, as its controller for Spring does. */
  private static void serve(HttpExchange exchange) throws IOException {
    var path = exchange.getRequestURI().getPath().split("/");
    var runtime = ActorRuntime.getInstance();
    try {
      if (exchange.getRequestMethod().equals("DELETE")) {
        runtime.deactivate(path[2], path[3]).block();
        respond(exchange, 200, new byte[0]);
      } else {
        respond(exchange, 200, runtime.invoke(path[2], path[3], path[5], null).block());
      }
    } catch (RuntimeException e) {
      respond(exchange, 500, e.toString().getBytes());
    }
  }

  private static void respond(HttpExchange exchange, int status, byte[] body) throws IOException {
    exchange.sendResponseHeaders(status, 0);
    exchange.getResponseBody().write(body);
    exchange.close();
  }
}
