// Keeps the routes that are not public to the sidecar. It sends APP_API_TOKEN, which "dapr deploy" sets.

import { timingSafeEqual } from "node:crypto";

const PUBLIC = /^(GET \/healthz|POST \/orders|GET \/orders\/[A-Za-z0-9-]+)$/;
const TOKEN = Buffer.from(process.env.APP_API_TOKEN ?? "");

/** @type {import("express").RequestHandler} */
export const requireSidecar = (req, res, next) => {
  const sent = Buffer.from(req.get("dapr-api-token") ?? "");
  const isSidecar = sent.length === TOKEN.length && timingSafeEqual(sent, TOKEN);
  if (TOKEN.length === 0 || isSidecar || PUBLIC.test(`${req.method} ${req.path}`)) return next();
  res.status(401).send("Only the sidecar may call this route.");
};
