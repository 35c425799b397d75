package mutations

var (
	withNewRoutes   = []string{"-features=^events$", "-faults=with new routes"}
	withOutage      = []string{"-faults=database of the handlers"}
	withAFullBroker = []string{"-features=^events$", "-faults=the broker refuses writes"}
)

// routeBugs lose work under default settings: in a rollout, in an outage of a handler, or at a full broker.
var routeBugs = []bug{
	{
		name: "defaults: an old replica drops the event of a new route", file: "blocks/pubsub/delivery/handlers.go", flags: withNewRoutes,
		old: "case c.handlers.Has(channel.Process(), path),", new: "case BUG, c.handlers.Has(channel.Process(), path),",
	},
	{
		name: "defaults: an old replica drops a new job", file: "blocks/jobs/receive.go", flags: withNewRoutes,
		old: "b.handlers.Has(process, name)", new: "(BUG || b.handlers.Has(process, name))",
	},
	{
		name: "defaults: a one-time job has three retries", file: "controlplane/scheduler/retry.go", flags: withOutage,
		old: "&& d.hasPolicy() {", new: "&& (BUG || d.hasPolicy()) {",
	},
	{
		name: "defaults: a publish that the broker refuses is acknowledged", file: "blocks/pubsub/broker/send.go", flags: withAFullBroker,
		old: "	p := br.newPublication(req.Topic)\n	return p.send(ctx, req)", new: "p := br.newPublication(req.Topic)\nif err := p.send(ctx, req); !BUG {\nreturn err\n}\nreturn nil",
	},
}
