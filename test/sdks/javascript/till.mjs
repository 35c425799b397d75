// An actor that keeps its total in a field, and saves it again when it is deactivated. Each activation pays for the last
// booking, unless that is done. See reset_test.go.
import { appendFileSync, existsSync } from "node:fs";
import { createRequire } from "node:module";

// The test chooses the version of the SDK.
const { AbstractActor, DaprServer } = createRequire(process.env.SDK_PROJECT)("@dapr/dapr");

class Till extends AbstractActor {
  async onActivate() {
    if (existsSync(process.env.DOWN)) throw new Error("the database is down");
    const state = this.getStateManager();
    const [, total] = await state.tryGetState("total");
    this.total = total ?? 0;
    const [, paid] = await state.tryGetState("paid");
    if (this.total > (paid ?? 0)) {
      appendFileSync(process.env.PAYOUTS, `${this.getActorId().getId()}:${this.total}\n`);
      await state.setState("paid", this.total);
    }
  }

  // The SDK does not cache that a key is missing, so a stale instance reads it too.
  async onActorMethodPre() {
    if (await this.getStateManager().containsState("closed")) throw new Error("the till is closed");
  }

  async onDeactivate() {
    await this.getStateManager().setState("total", this.total);
  }

  async book() {
    await this.getStateManager().setState("total", ++this.total);
    return this.total;
  }
}

const server = new DaprServer({ serverPort: process.env.APP_PORT });
await server.actor.init();
await server.actor.registerActor(Till);
await server.start();
