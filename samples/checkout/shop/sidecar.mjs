// Calls the HTTP API of the shop's sidecar. All calls with the same traceparent belong to one trace.

const sidecar = process.env.DAPR_HTTP_ENDPOINT || `http://127.0.0.1:${process.env.DAPR_HTTP_PORT}`;

export function call(method, path, traceparent, data) {
  const headers = { "Content-Type": "application/json", "dapr-api-token": process.env.DAPR_API_TOKEN ?? "" };
  if (traceparent) headers.traceparent = traceparent;
  return fetch(`${sidecar}/v1.0/${path}`, { method, headers, body: JSON.stringify(data) });
}

// Returns the text of an answer, or throws it if the call has failed.
export async function textOf(answer) {
  const text = await answer.text();
  if (!answer.ok) throw new Error(text);
  return text;
}
