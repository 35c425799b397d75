// Shopping carts as actors. A reminder empties a cart that is left alone, and a job prints the takings.

import { AbstractActor, ActorId, ActorProxyBuilder, DaprServer, HttpMethod, Temporal } from "@dapr/dapr";

const cartSeconds = Number(process.env.CART_SECONDS ?? 3600);

// An actor gets one call at a time, so it needs no lock between a read and a write.
class Cart extends AbstractActor {
  async add(item) {
    const items = [...(await this.items()), item];
    await this.getStateManager().setState("items", items);
    // This replaces the reminder of the call before.
    await this.registerActorReminder("expire", Temporal.Duration.from({ seconds: cartSeconds }));
    return items;
  }

  async items() {
    const [found, items] = await this.getStateManager().tryGetState("items");
    return found ? items : [];
  }

  async buy() {
    const sum = (await this.items()).reduce((sum, item) => sum + item.price, 0);
    await till.book(sum);
    await this.getStateManager().setState("items", []);
    await this.unregisterActorReminder("expire");
    return sum;
  }

  async receiveReminder() {
    await this.getStateManager().setState("items", []);
    console.log(`The cart of ${this.getActorId().getId()} has expired`);
  }
}

class Till extends AbstractActor {
  async book(amount) {
    await this.getStateManager().setState("total", (await this.total()) + amount);
  }

  async total() {
    const [found, total] = await this.getStateManager().tryGetState("total");
    return found ? total : 0;
  }
}

const server = new DaprServer({ serverPort: process.env.APP_PORT ?? "3000" });
const till = new ActorProxyBuilder(Till, server.client).build(new ActorId("main"));
await server.actor.init();
await server.actor.registerActor(Cart);
await server.actor.registerActor(Till);

// A job arrives as a POST of /job/NAME.
const report = async () => console.log(`Takings so far: ${await till.total()}`);
await server.invoker.listen("job/report", report, { method: HttpMethod.POST });
await server.start();

const answer = await fetch(`http://127.0.0.1:${process.env.DAPR_HTTP_PORT}/v1.0/jobs/report`, {
  method: "POST",
  headers: { "dapr-api-token": process.env.DAPR_API_TOKEN ?? "" },
  body: JSON.stringify({ dueTime: "0s", schedule: "@daily", overwrite: true }),
});
if (!answer.ok) throw new Error(await answer.text());
