import io.dapr.workflows.Workflow;
import io.dapr.workflows.WorkflowActivity;
import io.dapr.workflows.WorkflowActivityContext;
import io.dapr.workflows.WorkflowStub;
import io.dapr.workflows.runtime.WorkflowRuntimeBuilder;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/** A worker whose payments fail while the file DOWN exists. See outage_test.go. */
public class Outage implements Workflow {
  public WorkflowStub create() {
    return ctx -> {
      var step = Step.class.getCanonicalName();
      var order = ctx.getInput(String.class);
      ctx.callActivity(step, "reserve " + order).await();
      ctx.waitForExternalEvent("approval").await();
      ctx.callActivity(step, "charge " + order).await();
      ctx.callActivity(step, "ship " + order).await();
      ctx.complete(order);
    };
  }

  public static class Step implements WorkflowActivity {
    public Object run(WorkflowActivityContext ctx) {
      var what = ctx.getInput(String.class);
      if (what.startsWith("charge") && Files.exists(Path.of(System.getenv("DOWN")))) {
        throw new IllegalStateException("the bank cannot " + what);
      }
      try {
        Files.writeString(Path.of(System.getenv("RAN")), what + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
      return null;
    }
  }

  public static void main(String[] args) {
    new WorkflowRuntimeBuilder().registerWorkflow(Outage.class).registerActivity(Step.class).build().start();
  }
}
