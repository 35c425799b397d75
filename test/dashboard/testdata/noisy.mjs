// An app that subscribes to the topic in its argument, and prints 5,000 lines when it is called, 1,000 a second or more.

import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

createServer(async (req, res) => {
  if (req.url === "/dapr/subscribe") {
    return res.end(JSON.stringify([{ pubsubname: "pubsub", topic: process.argv[2], route: "/event", metadata: { password: "swordfish" } }]));
  }
  if (req.url !== "/print") return res.writeHead(404).end();
  for (let i = 1; i <= 5000; i++) {
    console.log(`line ${i} of the noise`);
    if (i % 100 === 0) await sleep(40);
  }
  res.end();
}).listen(process.env.APP_PORT, "127.0.0.1");
