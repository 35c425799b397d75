import io.dapr.durabletask.Task;
import io.dapr.durabletask.TaskCanceledException;
import io.dapr.durabletask.TaskFailedException;
import io.dapr.workflows.Workflow;
import io.dapr.workflows.WorkflowActivity;
import io.dapr.workflows.WorkflowActivityContext;
import io.dapr.workflows.WorkflowContext;
import io.dapr.workflows.WorkflowStub;
import io.dapr.workflows.WorkflowTaskOptions;
import io.dapr.workflows.WorkflowTaskRetryPolicy;
import io.dapr.workflows.runtime.WorkflowRuntimeBuilder;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Map;

/** The patterns of the guide. The arguments name the activities, which call BANK. See bank_test.go. */
public class Bank implements Workflow, WorkflowActivity {
  static final Duration PAUSE = Duration.ofMillis(10);
  static final WorkflowTaskOptions RETRY = new WorkflowTaskOptions(
      WorkflowTaskRetryPolicy.newBuilder().setMaxNumberOfAttempts(2).setFirstRetryInterval(PAUSE).build());
  static final Map<String, WorkflowStub> PATTERNS = Map.ofEntries(
      pattern("deliver", ctx -> step(ctx, "send", "x", RETRY).await()),
      pattern("quote", ctx -> ctx.allOf(List.of("a", "b", "c").stream().map(item -> step(ctx, "price", item, null)).toList()).await()),
      pattern("batch", ctx -> List.of("a", "b").forEach(item -> tolerate(child(ctx, "order", item)))),
      pattern("rollout", ctx -> ctx.allOf(List.of(child(ctx, "deploy", "a"), child(ctx, "deploy", "b"))).await()),
      pattern("review", Bank::review), pattern("order", Bank::order), pattern("settle", Bank::settle), pattern("hurry", Bank::hurry),
      pattern("watch", Bank::watch), pattern("cart", Bank::cart), pattern("reindex", Bank::reindex), pattern("deploy", Bank::deploy));

  static Map.Entry<String, WorkflowStub> pattern(String name, WorkflowStub code) {
    return Map.entry(name, code);
  }

  static Task<String> step(WorkflowContext ctx, String name, String item, WorkflowTaskOptions options) {
    return ctx.callActivity(name, ctx.getInstanceId() + "/" + name + "/" + item, options, String.class);
  }

  static Task<String> child(WorkflowContext ctx, String name, String item) {
    return ctx.callChildWorkflow(name, item, ctx.getInstanceId() + "-" + item, String.class);
  }

  static void tolerate(Task<String> task) {
    try {
      task.await();
    } catch (TaskFailedException e) {
      // The workflow goes on with its next step.
    }
  }

  static void review(WorkflowContext ctx) {
    step(ctx, "notify", "x", null).await();
    ctx.waitForExternalEvent("event", Duration.ofDays(1), String.class).await();
    step(ctx, "charge", "x", null).await();
  }

  static void order(WorkflowContext ctx) {
    var compensations = new ArrayDeque<String>();
    try {
      for (var pair : new String[][] {{"reserve", "release"}, {"charge", "refund"}, {"ship", "recall"}}) {
        compensations.push(pair[1]);
        step(ctx, pair[0], "x", null).await();
      }
    } catch (TaskFailedException e) {
      compensations.forEach(name -> step(ctx, name, "x", RETRY).await());
      throw e;
    }
  }

  static void settle(WorkflowContext ctx) {
    step(ctx, "notify", "x", null);
    var price = step(ctx, "price", "x", null);
    ctx.waitForExternalEvent("event", Duration.ofDays(1), String.class).await();
    step(ctx, "charge", "x", null).await();
    price.await();
  }

  static void hurry(WorkflowContext ctx) {
    var charge = step(ctx, "charge", "x", null);
    if (ctx.anyOf(charge, ctx.waitForExternalEvent("event", String.class)).await() == charge) {
      charge.await();
      return;
    }
    step(ctx, "release", "x", null).await();
    step(ctx, "notify", "x", null).await();
  }

  static void watch(WorkflowContext ctx) {
    var state = ctx.getInput(String.class);
    step(ctx, "check", state, RETRY).await();
    if (!state.equals("last")) {
      ctx.createTimer(PAUSE).await();
      ctx.continueAsNew("last");
    }
  }

  static void cart(WorkflowContext ctx) {
    var command = ctx.waitForExternalEvent("event", String.class).await();
    if (command.equals("checkout")) {
      step(ctx, "buy", ctx.getInput(String.class), RETRY).await();
    } else {
      ctx.continueAsNew(command);
    }
  }

  static void reindex(WorkflowContext ctx) {
    var version = ctx.waitForExternalEvent("event", String.class).await();
    try {
      while (true) {
        version = ctx.waitForExternalEvent("event", PAUSE, String.class).await();
      }
    } catch (TaskCanceledException e) {
      step(ctx, "index", version, RETRY).await();
    }
  }

  static void deploy(WorkflowContext ctx) {
    step(ctx, "install", "x", RETRY).await();
    ctx.createTimer(PAUSE).await();
    step(ctx, "verify", "x", null).await();
  }

  public WorkflowStub create() {
    return ctx -> {
      PATTERNS.get(ctx.getName()).run(ctx);
      ctx.complete("done");
    };
  }

  public Object run(WorkflowActivityContext ctx) {
    try (var response = URI.create(System.getenv("BANK") + ctx.getInput(String.class)).toURL().openStream()) {
      return new String(response.readAllBytes());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  public static void main(String[] activities) {
    var builder = new WorkflowRuntimeBuilder();
    PATTERNS.keySet().forEach(name -> builder.registerWorkflow(name, Bank.class, null, null));
    List.of(activities).forEach(name -> builder.registerActivity(name, Bank.class));
    builder.build().start();
  }
}
