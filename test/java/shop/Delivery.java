package shop;

import io.dapr.client.DaprClient;
import io.dapr.workflows.Workflow;
import io.dapr.workflows.WorkflowActivity;
import io.dapr.workflows.WorkflowActivityContext;
import io.dapr.workflows.WorkflowStub;
import java.time.Duration;
import org.springframework.stereotype.Component;

/** Waits for a number of days in one timer, and then runs an activity that uses a bean. */
@Component
public class Delivery implements Workflow {
  @Override
  public WorkflowStub create() {
    return ctx -> {
      ctx.createTimer(Duration.ofDays(ctx.getInput(int.class))).await();
      ctx.callActivity(Ship.class.getCanonicalName(), ctx.getInstanceId()).await();
    };
  }

  @Component
  public record Ship(DaprClient client) implements WorkflowActivity {
    @Override
    public Object run(WorkflowActivityContext ctx) {
      return client.saveState("statestore", "shipped", ctx.getInput(String.class)).block();
    }
  }
}
