package errclass

import (
	"slices"
	"strings"
)

var missingTexts = []string{
	"file not found", "object not found", "blob not found", // the bindings for files, S3, Cloud Storage and Blob Storage
	"secret key or version not exist",                                            // Vault
	"ResourceNotFoundException", "ParameterNotFound", "ParameterVersionNotFound", // AWS
	"SecretNotFound", "KeyNotFound", // Azure Key Vault
	"code = NotFound", // Google Cloud
}

// SaysMissing reports whether an error of a driver of the component library says that the requested item does not
// exist. Most of these drivers keep only the text of the cause. err may be nil.
func SaysMissing(err error) bool {
	if err == nil {
		return false
	}
	message := err.Error()
	return slices.ContainsFunc(missingTexts, func(text string) bool { return strings.Contains(message, text) })
}
