// Package defaultfile names the files of default components. A sidecar uses the resource in such a file only if no other
// file has one of the same kind and name.
package defaultfile

import "strings"

// Ending follows ".yaml" in the name of the file. It hides the file from older sidecars and from Dapr, which refuse the
// types that they do not know.
const Ending = ".dapr-default"

// Is reports whether the path is that of a default.
func Is(path string) bool { return strings.HasSuffix(path, Ending) }
