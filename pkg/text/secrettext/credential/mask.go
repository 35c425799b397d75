// Package credential removes passwords, keys and tokens from messages.
package credential

import "github.com/hyperdapr/dapr/pkg/text/secrettext"

// Mask replaces what has the form of a credential with asterisks. It is for those who do not know the values.
func Mask(text string) string { return secrettext.Mask(text) }
