// An actor whose hooks need a field that only its method sets. The words of its ID choose the hooks. See reset_test.go.
import { createRequire } from "node:module";

// The test chooses the version of the SDK.
const { AbstractActor, DaprServer, Temporal } = createRequire(process.env.SDK_PROJECT)("@dapr/dapr");

class Till extends AbstractActor {
  has(word) {
    return this.getActorId().getId().includes(word);
  }

  async onActivate() {
    const hour = Temporal.Duration.from({ hours: 1 });
    if (this.has("loads")) await this.getStateManager().tryGetState("total");
    if (this.has("timer")) await this.registerActorTimer("tick", "book", hour, hour);
  }

  async onActorMethodPost() {
    if (this.has("post")) this.feed.flush();
  }

  async onDeactivate() {
    if (this.has("closes")) this.feed.close();
  }

  async book() {
    this.feed ??= { flush() {}, close() {} };
    const state = this.getStateManager();
    const total = ((await state.tryGetState("total"))[1] ?? 0) + 1;
    await state.setState("total", total);
    return total;
  }
}

const server = new DaprServer({ serverPort: process.env.APP_PORT });
await server.actor.init();
await server.actor.registerActor(Till);
await server.start();
