package shop;

import io.dapr.workflows.Workflow;
import io.dapr.workflows.WorkflowStub;
import java.time.Duration;
import org.springframework.stereotype.Component;

/** Waits for 30 days, in timers that are short enough for the SDK. */
@Component
public class Renewal implements Workflow {
  public WorkflowStub create() {
    return ctx -> {
      for (int day = 0; day < 30; day++) {
        ctx.createTimer(Duration.ofDays(1)).await();
      }
      ctx.complete("due");
    };
  }
}
