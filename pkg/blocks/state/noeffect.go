package state

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

// settingsWithoutEffect returns what the stores accept, but do not do.
func (b *Block) settingsWithoutEffect(ctx context.Context) (found []symptom.Symptom) {
	for _, name := range b.stores.Names() {
		open, err := b.stores.Get(name)
		if err != nil {
			continue
		}
		s, where := open.Component, " in the state store "+name
		if reviewer := s.Can.SettingsReviewer; reviewer != nil {
			for feature, why := range reviewer.SettingsWithoutEffect(ctx, s.ForActors) {
				found = append(found, diagnostics.Setting(feature+where, "%s", why))
			}
		}
		open.Release()
	}
	return found
}
