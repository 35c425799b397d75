package shop;

import io.dapr.durabletask.TaskCanceledException;
import io.dapr.workflows.Workflow;
import io.dapr.workflows.WorkflowStub;
import io.dapr.workflows.runtime.WorkflowRuntimeBuilder;
import java.time.Duration;

/** Waits until it is opened, and then books one buffered entry in each execution. */
public class Ledger implements Workflow {
  private static String opening;

  public WorkflowStub create() {
    return ctx -> {
      var booked = ctx.getInput(String.class);
      if (booked.isEmpty()) {
        ctx.waitForExternalEvent(opening, Duration.ofDays(1), Integer.class).await();
      }
      int entry;
      try {
        entry = ctx.waitForExternalEvent("entry", Duration.ZERO, Integer.class).await();
      } catch (TaskCanceledException none) {
        ctx.complete(booked);
        return;
      }
      ctx.continueAsNew(booked + entry, true);
    };
  }

  /** The argument names the event that opens a ledger. */
  public static void main(String[] args) {
    opening = args[0];
    new WorkflowRuntimeBuilder().registerWorkflow(Ledger.class).build().start();
  }
}
