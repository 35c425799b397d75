package shop;

import io.dapr.actors.ActorId;
import io.dapr.actors.runtime.AbstractActor;
import io.dapr.actors.runtime.ActorRuntimeContext;

public class Counter extends AbstractActor implements Adder {
  public Counter(ActorRuntimeContext<Counter> context, ActorId id) {
    super(context, id);
  }

  public int add(int n) {
    var state = getActorStateManager();
    int count = n + (state.contains("count").block() ? state.get("count", int.class).block() : 0);
    state.set("count", count).block();
    return count;
  }
}
