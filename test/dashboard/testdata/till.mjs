// An app that crashes at its start until the file "opened" exists, and then fails each charge. Its argument is in both errors.

import { existsSync } from "node:fs";
import { createServer } from "node:http";

if (!existsSync("opened")) throw new RangeError(`the till is locked ${process.argv[2]}`);

createServer((req, res) => {
  if (req.url !== "/charges") return res.writeHead(404).end();
  res.writeHead(500).end();
  console.error(new TypeError(`the till has no change ${process.argv[2]}`));
}).listen(process.env.APP_PORT, "127.0.0.1");
