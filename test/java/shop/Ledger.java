package shop;

import io.dapr.workflows.Workflow;
import io.dapr.workflows.WorkflowStub;
import io.dapr.workflows.runtime.WorkflowRuntimeBuilder;
import java.time.Duration;

/** Waits until it is opened, and then books eight entries in its next execution. */
public class Ledger implements Workflow {
  private static String opening;

  public WorkflowStub create() {
    return ctx -> {
      if (ctx.getInput(String.class).isEmpty()) {
        ctx.waitForExternalEvent(opening, Duration.ofDays(1), Integer.class).await();
        ctx.continueAsNew("opened", true);
        return;
      }
      var booked = "";
      while (booked.length() < 8) {
        booked += ctx.waitForExternalEvent("entry", Integer.class).await();
      }
      ctx.complete(booked);
    };
  }

  /** The argument names the event that opens a ledger. */
  public static void main(String[] args) {
    opening = args[0];
    new WorkflowRuntimeBuilder().registerWorkflow(Ledger.class).build().start();
  }
}
