// A mock of brokers that speak AMQP 1.0, with the addresses of Azure Service Bus, Azure Event Hubs and Solace.
// It accepts any credentials, and makes each entity when a client first uses it. The argument is the port.
const rhea = require("rhea");

// queues has the waiting messages and the links of consumers for each address.
const queues = new Map();
// hubs has all events of each event hub, which has one partition.
const hubs = new Map();
let sequence = 0;

function entry(map, address) {
  if (!map.has(address)) map.set(address, { messages: [], links: new Set() });
  return map.get(address);
}

function annotate(message, number) {
  const message_annotations = { "x-opt-sequence-number": rhea.types.wrap_long(number), "x-opt-offset": String(number) };
  return { ...message, message_annotations };
}

function enqueue(address, message) {
  entry(queues, address);
  for (const [name, queue] of queues) {
    if (name === address || name.startsWith(`${address}/Subscriptions/`)) queue.messages.push(annotate(message, sequence++));
  }
}

function pump() {
  for (const queue of queues.values()) {
    for (const link of queue.links) {
      while (queue.messages.length > 0 && link.hasCredit()) {
        const message = queue.messages.shift();
        link.unsettled.set(link.deliver(message), message);
      }
    }
  }
  for (const hub of hubs.values()) {
    for (const link of hub.links) {
      while (link.position < hub.messages.length && link.hasCredit()) link.deliver(hub.messages[link.position++]);
    }
  }
}

// mirror accepts a link as the client has asked for it.
function mirror(link) {
  const { source, target, snd_settle_mode, rcv_settle_mode } = link.remote.attach;
  link.set_source({ address: source?.address });
  link.set_target({ address: target?.address });
  const limit = /small$/.test(target?.address ?? "") ? 10_000 : 1 << 20; // tests of dead letters need a topic with a lower one
  Object.assign(link.local.attach, { snd_settle_mode, rcv_settle_mode, max_message_size: limit });
}

const isService = (address) => /\$(cbs|management)$/.test(address);

rhea.on("receiver_open", ({ receiver }) => mirror(receiver));

rhea.on("sender_open", ({ sender: link }) => {
  mirror(link);
  const { address, filter } = link.remote.attach.source;
  if (isService(address)) return;
  let sent = 0;
  link.hasCredit = () => link.credit > sent - link.delivery_count; // rhea counts a delivery only when it writes it
  link.deliver = (message) => {
    sent++;
    return link.send(message, rhea.string_to_uuid(rhea.generate_uuid())); // the tag is Service Bus's lock token
  };
  link.unsettled = new Map();
  const [, hub] = address.match(/^(.*)\/ConsumerGroups\//) ?? [];
  if (hub) {
    const [, checkpoint = -1] = JSON.stringify(filter).match(/> '(\d+)'/) ?? [];
    link.position = Number(checkpoint) + 1;
    link.queue = entry(hubs, hub);
  } else if (address.startsWith("topic://")) { // each subscriber of a topic of Solace has a queue of its own
    link.queue = entry(queues, `${address}/Subscriptions/${link.name}`);
  } else {
    // A subscription of Service Bus behaves as if it had been made before the first message.
    const [topic, subscription] = address.split("/Subscriptions/");
    const earlier = subscription && !queues.has(address) ? entry(queues, topic).messages : [];
    link.queue = entry(queues, address);
    link.queue.messages.push(...earlier);
  }
  link.queue.links.add(link);
});

rhea.on("message", ({ connection, receiver, message, format }) => {
  const address = receiver.remote.attach.target.address;
  if (isService(address)) {
    connection.find_sender((link) => link.remote.attach?.target?.address === message.reply_to).send({
      correlation_id: message.message_id,
      application_properties: { "status-code": rhea.types.wrap_int(200) },
      body: { name: "hub", created_at: new Date(), partition_ids: rhea.types.wrap_array(["0"], 0xa1) },
    });
  } else if (format) { // a batch, which is all that Event Hubs sends
    const { body } = rhea.message.decode(message), { messages } = entry(hubs, address);
    for (const encoded of body.multiple ? body.content : [body.content]) {
      messages.push(annotate(rhea.message.decode(encoded), messages.length));
      enqueue(address, rhea.message.decode(encoded));
    }
  } else {
    enqueue(address, message);
  }
  pump();
});

function settle({ sender: link, delivery }, again) {
  const message = link.unsettled?.get(delivery);
  if (!message) return;
  link.unsettled.delete(delivery);
  delivery.update(true, delivery.remote_state.described());
  if (again) link.queue.messages.unshift(message);
  pump();
}

rhea.on("accepted", (context) => settle(context, false));
rhea.on("rejected", (context) => settle(context, false));
rhea.on("released", (context) => settle(context, true)); // also for "modified"
rhea.on("sendable", pump);
rhea.on("sender_draining", ({ sender }) => sender.set_drained(true));

function leave(link) {
  if (link.queue?.links.delete(link) && link.position === undefined) link.queue.messages.unshift(...link.unsettled.values());
  pump();
}

rhea.on("sender_close", ({ sender }) => leave(sender));
rhea.on("session_close", ({ session }) => session.each_sender(leave));
for (const end of ["connection_close", "disconnected"]) rhea.on(end, ({ connection }) => connection.each_sender(leave));

rhea.sasl_server_mechanisms.enable_anonymous();
rhea.sasl_server_mechanisms.enable_plain(() => true);
// rhea keeps all deliveries since the oldest unsettled one, and throws if they exceed its buffer of 2,048.
const session_buffer_size = 1 << 24;
rhea.listen({ host: "127.0.0.1", port: process.argv[2], tcp_no_delay: true, session_buffer_size, sender_options: { autosettle: false } });
