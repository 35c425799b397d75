// Package nearest suggests the correct name for a misspelled one.
package nearest

import "strings"

// Name returns the candidate that is most similar to s, ignoring case. It returns ""
// if more than about a third of the letters differ.
func Name(s string, candidates []string) string {
	best, bestDistance := "", max(len(s)/3+1, 2)
	for _, c := range candidates {
		if d := Distance(strings.ToLower(s), strings.ToLower(c)); d < bestDistance || (d == bestDistance && best == "") {
			best, bestDistance = c, d
		}
	}
	return best
}

// Hint returns "; did you mean x?", or "" if no candidate is similar to s.
func Hint(s string, candidates []string) string {
	if n := Name(s, candidates); n != "" {
		return "; did you mean " + n + "?"
	}
	return ""
}

// IsTypo reports whether s differs from a name, ignoring case, in at most one letter, or in two of at least eight.
func IsTypo(s, name string) bool {
	distance := Distance(strings.ToLower(s), strings.ToLower(name))
	return distance <= 1 || distance == 2 && len(name) >= 8
}

// Distance returns the optimal string alignment distance: the number of letters to
// insert, delete, replace, or swap with their neighbour.
func Distance(a, b string) int {
	ra, rb := []rune(a), []rune(b)
	prev2 := make([]int, len(rb)+1)
	prev := make([]int, len(rb)+1)
	cur := make([]int, len(rb)+1)
	for j := range prev {
		prev[j] = j
	}
	for i := 1; i <= len(ra); i++ {
		cur[0] = i
		for j := 1; j <= len(rb); j++ {
			cost := 1
			if ra[i-1] == rb[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && ra[i-1] == rb[j-2] && ra[i-2] == rb[j-1] {
				cur[j] = min(cur[j], prev2[j-2]+1)
			}
		}
		prev2, prev, cur = prev, cur, prev2
	}
	return prev[len(rb)]
}
