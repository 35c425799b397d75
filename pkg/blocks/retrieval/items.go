package retrieval

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// maxSifted limits the items that are decoded one by one. No block accepts more in a request.
const maxSifted = 10000

// undecodable has the errors of the items that the HTTP API could not decode, by their positions.
type undecodable map[int]error

type undecodableKey struct{}

// Item is a document or a record in a request.
type Item interface{ GetId() string }

// Sift returns the valid items of the list with the name field, and the failures of the others. read converts an item
// whose ID is valid. Of the items with one ID, the first valid one counts.
//
// If every item has an invalid ID, or a Mistake from read, the app's code is at fault and not its data. Then Sift
// returns the first Mistake, with which the request fails.
func Sift[In Item, Out any](ctx context.Context, field string, given []In, maxIDBytes int, read func(In) (Out, error)) (valid []Out, failed []*proto119.FailedItem, _ *Mistake) {
	broken, _ := ctx.Value(undecodableKey{}).(undecodable)
	positions := make(map[string]int, len(given))
	one := func(i int, item In) (none Out, _ error) {
		if err := broken[i]; err != nil {
			return none, err
		}
		if m := CheckName(field+".id", item.GetId(), maxIDBytes); m != nil {
			return none, Mistakef(m.Field, "%s[%d]%s", field, i, m.Message[len(field):])
		}
		if first, found := positions[item.GetId()]; found {
			return none, fmt.Errorf("%s[%d] is ignored, because %s[%d] has the same ID: send each ID only once", field, i, field, first)
		}
		return read(item)
	}
	var mistakes []*Mistake
	for i, item := range given {
		out, err := one(i, item)
		if err == nil {
			positions[item.GetId()] = i
			valid = append(valid, out)
			continue
		}
		failed = append(failed, &proto119.FailedItem{Id: item.GetId(), Error: status.New(codes.InvalidArgument, strings.ToValidUTF8(err.Error(), "\uFFFD")).Proto()})
		if m, ok := errors.AsType[*Mistake](err); ok {
			mistakes = append(mistakes, m)
		}
	}
	if len(given) > 0 && len(mistakes) == len(given) {
		return nil, nil, mistakes[0]
	}
	return valid, failed, nil
}

// IDs returns the IDs of items.
func IDs[In Item](items []In) []string {
	ids := make([]string, len(items))
	for i, item := range items {
		ids[i] = item.GetId()
	}
	return ids
}
