package testops

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Configuration has items for a replaced configuration store, as users write it. An empty value removes an item.
type Configuration struct {
	Store string            `json:"store"`
	Items map[string]string `json:"items"`
}

// Configure writes the items. ports has the embedded Redis of each replaced configuration store, by name. The error wraps
// ErrInvalid for another store, an empty key, or no items.
func (o *Ops) Configure(ctx context.Context, c Configuration, ports map[string]int) error {
	switch _, emptyKey := c.Items[""]; {
	case ports[c.Store] == 0:
		return invalid("%.100q is not a replaced configuration store; these are: %s", c.Store, names(ports))
	case len(c.Items) == 0:
		return invalid(`there are no items: give some, as in {"items": {"colour": "red"}}`)
	case emptyKey:
		return invalid("an item has an empty key: give it one")
	}
	ps, err := o.processes()
	if err != nil {
		return err
	}
	return o.tell(ctx, ps.service, testapi.ConfigurePath, testapi.Items{Port: ports[c.Store], Values: c.Items})
}
