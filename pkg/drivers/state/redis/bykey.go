package redis

import "github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"

// byKey returns the part of the index that has the lists by key. It has entries and lists of its own, because an older
// sidecar takes an entry with more heads for a wrong one. It shares the marks.
func (x instances) byKey() instances {
	x.entries = x.prefix + "index-v1-key-entries"
	x.lists = x.prefix + "index-v1-key-lists"
	return x
}

// keyList is statusList for the instances with a key.
func keyList(key int64, name *int64, status int32) string {
	if name != nil {
		key ^= *name
	}
	return statusList(&key, status)
}

// keyHeads is heads for the lists by key. It is "" for an instance without one.
func keyHeads(e *instanceindex.Entry) string {
	if e == nil || e.Key == 0 {
		return ""
	}
	return head(keyList(e.Key, nil, e.Status), e.Order) + " " + head(keyList(e.Key, &e.Name, e.Status), e.Order)
}
