package shop;

import io.dapr.workflows.Workflow;
import io.dapr.workflows.WorkflowActivity;
import io.dapr.workflows.WorkflowActivityContext;
import io.dapr.workflows.WorkflowStub;
import io.dapr.workflows.runtime.WorkflowRuntimeBuilder;

public class Order implements Workflow {
  public WorkflowStub create() {
    return ctx -> {
      var item = ctx.getInput(String.class);
      var price = ctx.callActivity(Reserve.class.getCanonicalName(), item, Integer.class).await();
      var approver = ctx.waitForExternalEvent("approval", String.class).await();
      ctx.complete(item + " for " + price + " EUR, approved by " + approver);
    };
  }

  public static class Reserve implements WorkflowActivity {
    public Object run(WorkflowActivityContext ctx) {
      return 12;
    }
  }

  public static void main(String[] args) {
    new WorkflowRuntimeBuilder().registerWorkflow(Order.class).registerActivity(Reserve.class).build().start();
  }
}
