package events

import "strings"

// OverridePrefix begins the names of metadata that replace fields of a CloudEvent, such as cloudevent.id.
const OverridePrefix = "cloudevent."

// OverriddenField returns the rest of a name that begins with OverridePrefix, in any case.
func OverriddenField(name string) (field string, ok bool) {
	if len(name) < len(OverridePrefix) || !strings.EqualFold(name[:len(OverridePrefix)], OverridePrefix) {
		return "", false
	}
	return name[len(OverridePrefix):], true
}

// Override returns the value that the metadata gives to a field of the CloudEvent, or "". As in Dapr, the name may have
// any case. Of several spellings, the last in byte order counts, so cloudevent.id wins over CloudEvent.ID.
func Override(metadata map[string]string, field string) (value string) {
	chosen := ""
	for name, given := range metadata {
		if named, ok := OverriddenField(name); ok && strings.EqualFold(named, field) && name > chosen {
			chosen, value = name, given
		}
	}
	return value
}
