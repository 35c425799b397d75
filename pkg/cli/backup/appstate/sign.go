package appstate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// signedAtOnce is the number of instances in a request, which the sidecar signs one by one within batchTimeout.
const signedAtOnce = 16

// allowUnsigned tells the sidecar if the import is going to sign.
func (im *importer) allowUnsigned(ctx context.Context) error {
	if !im.o.SignHistories {
		return nil
	}
	switch err := im.post(ctx, stateapi.AllowUnsignedPath, nil, nil); {
	case errors.Is(err, sidecarapi.ErrNoRoute):
		return errors.New("the sidecar is too old for --sign-histories: upgrade the runtime")
	case err != nil:
		return fmt.Errorf("--sign-histories: %w", err)
	}
	return nil
}

// sign names the instances of the file to the sidecar. The user has not vouched for those that only the target has.
func (im *importer) sign(ctx context.Context) error {
	at := slices.IndexFunc(im.targets, func(t *target) bool { return t.Actors && t.source.rows() > 0 })
	if !im.o.SignHistories || at < 0 {
		return nil
	}
	t := im.targets[at]
	im.Progress.begin("Signing the histories in "+t.Name, rowUnit, int64(t.source.rows()))
	// An export can have a row twice, so concurrent batches could conflict on an instance.
	return im.file.each(ctx, t.rows, 1, func(ctx context.Context, batch []byte) error {
		rows, err := stateapi.DecodeBatch(batch)
		if err != nil {
			return err
		}
		for ids := range slices.Chunk(im.instancesIn(t, rows), signedAtOnce) {
			var signed int
			if err := im.postJSON(ctx, stateapi.SignPath, ids, &signed); err != nil {
				return fmt.Errorf("sign the histories: %w", err)
			}
			im.result.Signed += signed
		}
		im.Progress.advance(len(rows))
		return nil
	})
}

// instancesIn returns the IDs of the imported workflows whose metadata is among the rows.
func (im *importer) instancesIn(t *target, rows []stateapi.Row) (ids []string) {
	for i := range rows {
		actorType, id, _ := strings.Cut(rows[i].Actor, "||")
		isInstance := rows[i].Key == "metadata" && reservedactor.IsKind(actorType, reservedactor.Workflow)
		if isInstance && !im.skip.skips(t.Name, rows[i].Unit()) {
			ids = append(ids, id)
		}
	}
	return ids
}
