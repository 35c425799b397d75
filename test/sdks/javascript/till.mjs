// An actor that keeps its total in a field, and saves it again when it is deactivated. See reset_test.go.
import { existsSync } from "node:fs";
import { createRequire } from "node:module";

// The SDK is installed for the pages of the manual.
const { AbstractActor, DaprServer } = createRequire(new URL("../../docs/", import.meta.url))("@dapr/dapr");

class Till extends AbstractActor {
  async onActivate() {
    if (existsSync(process.env.DOWN)) throw new Error("the database is down");
    const [, total] = await this.getStateManager().tryGetState("total");
    this.total = total ?? 0;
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
