package retrieval

import (
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
)

// ReadDeleteFilter checks the filter of a deletion, which has the number of IDs beside it. The result is nil if the IDs
// say what to delete.
func ReadDeleteFilter(given *structpb.Struct, ids int) (*filter.Expr, *Mistake) {
	const field = "filter"
	f, err := filter.Parse(Object(given))
	switch {
	case err != nil:
		return nil, Mistakef(field, "invalid filter: %v", err)
	case given == nil, f == nil && ids > 0:
		return nil, nil
	case ids > 0:
		return nil, Mistakef(field, "ids and filter exclude each other: send one request for each")
	case f == nil || hasEmptyFilter(f):
		return nil, Mistakef(field, "the filter of a deletion must not be or contain {}, which matches everything: to delete all, delete the index or collection")
	}
	if path := roundedField(f); path != nil {
		return nil, Mistakef(field, "the filter compares the field %q with a number of 2^53 or more, which is rounded and also equals its neighbors: "+
			"delete by ids, or store such numbers as strings", strings.Join(path, "."))
	}
	return f, nil
}

// roundedField returns the path of a test for equality with a number that stands for several integers, or nil. The
// protocol has only floats, so 1710533308552413209 arrives as the same number as 1710533308552413210.
func roundedField(f *filter.Expr) []string {
	for _, value := range f.Values {
		if number, _ := value.(float64); f.Op == filter.In && math.Abs(number) >= 1<<53 {
			return f.Path
		}
	}
	for _, child := range f.Children {
		if path := roundedField(child); path != nil {
			return path
		}
	}
	return nil
}

// hasEmptyFilter finds {}, which is what remains of a condition whose variable is undefined.
func hasEmptyFilter(f *filter.Expr) bool {
	return f.Op == filter.And && len(f.Children) == 0 || slices.ContainsFunc(f.Children, hasEmptyFilter)
}
