// Creates one entry of each kind in the scheduler. The argument is their name and their data.

import { call, textOf } from "./sidecar.mjs";

const name = process.argv[2];
const delay = "90s"; // as long as the timer of a preorder
const post = async (path, body) => textOf(await call("POST", path, "", body));

await post(`actors/Cart/ann/reminders/${name}-once`, { dueTime: delay, data: name });
await post(`actors/Cart/ann/reminders/${name}-often`, { period: "3s", data: name });
await post(`jobs/${name}-once`, { dueTime: delay, data: name });
await post(`jobs/${name}-often`, { schedule: "@every 3s", data: name });
await post(`publish/pubsub/later?metadata.deliverAfter=${delay}`, name);
