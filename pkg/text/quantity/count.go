package quantity

import (
	"fmt"
	"strings"
)

// Count returns a number with its noun, such as "1 file", "2 days" and "3 registries".
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	if stem, ok := strings.CutSuffix(noun, "y"); ok && !strings.HasSuffix(stem, "a") {
		noun = stem + "ie"
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
