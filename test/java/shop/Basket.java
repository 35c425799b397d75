package shop;

import io.dapr.actors.ActorId;
import io.dapr.actors.runtime.AbstractActor;
import io.dapr.actors.runtime.ActorRuntimeContext;
import io.dapr.actors.runtime.Remindable;
import io.dapr.utils.TypeRef;
import java.time.Duration;
import reactor.core.publisher.Mono;

/** An actor whose reminder removes its item after an hour. */
public class Basket extends AbstractActor implements Items, Remindable<String> {
  public Basket(ActorRuntimeContext<Basket> context, ActorId id) {
    super(context, id);
  }

  @Override
  public void put(String item) {
    getActorStateManager().set(item, 1).block();
    registerReminder("expire", item, Duration.ofHours(1), Duration.ofDays(1)).block();
  }

  @Override
  public boolean has(String item) {
    return getActorStateManager().contains(item).block();
  }

  @Override
  public TypeRef<String> getStateType() {
    return TypeRef.STRING;
  }

  @Override
  public Mono<Void> receiveReminder(String name, String item, Duration dueTime, Duration period) {
    return getActorStateManager().remove(item);
  }
}
