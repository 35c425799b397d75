// Package optionalfield makes the values of optional fields, which are pointers.
package optionalfield

// String returns a pointer to a text, or nil for an empty one.
func String(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}
