// Package manualsearch searches the manual that is compiled into the program. It reads no file.
package manualsearch

import (
	"cmp"
	"io/fs"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/hyperdapr/dapr/docs"
)

// maxWords is the number of words of a query that count.
const maxWords = 12

// Section is the text from one heading to the next.
type Section struct {
	// Name is the page and the anchor, as the manual's links have them: "workflow-patterns.md#saga".
	Name string
	// Lines begins with the heading.
	Lines []string

	lower string
}

// Manual is the sections of all pages for users.
type Manual []Section

var (
	heading     = regexp.MustCompile(`^#{1,4} +(.+)`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

// Load divides the pages into sections.
func Load() (m Manual) {
	pages, _ := fs.Glob(docs.Pages, "*.md") // fails only for a wrong pattern
	for _, page := range pages {
		if slices.Contains([]string{"README.md", "architecture.md", "contributing.md", "releasing.md", "simulation.md", "workflow-engine.md"}, page) {
			continue // they are about this program's own code
		}
		text, _ := docs.Pages.ReadFile(page) // it has just been listed
		m = append(m, sections(page, string(text))...)
	}
	return m
}

func sections(page, text string) (all []Section) {
	inCode, used := false, map[string]int{}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		inCode = inCode != strings.HasPrefix(line, "```")
		if match := heading.FindStringSubmatch(line); match != nil && !inCode {
			anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
			name := page + "#" + anchor
			if n := used[anchor]; n > 0 {
				name += "-" + strconv.Itoa(n)
			}
			used[anchor]++
			all = append(all, Section{Name: name})
		}
		if len(all) > 0 {
			all[len(all)-1].Lines = append(all[len(all)-1].Lines, line)
		}
	}
	for i, s := range all {
		all[i].lower = strings.ToLower(strings.Join(s.Lines, "\n"))
	}
	return all
}

// Read returns the lines of a section, or of a whole page if the name has no anchor. It returns nil for other names.
func (m Manual) Read(name string) (lines []string) {
	for _, s := range m {
		if s.Name == name || strings.HasPrefix(s.Name, name+"#") {
			lines = append(lines, s.Lines...)
		}
	}
	return lines
}

// Hit is a section that matches a query.
type Hit struct {
	Name string
	// Lines are the few that match best, in their order.
	Lines []string

	score float64
}

// Search returns at most limit sections, the best first by BM25. A word in the name of a section counts extra.
func (m Manual) Search(query string, limit int) (hits []Hit) {
	const usualLength, saturation, lengthEffect, linesPerHit = 1000, 1.2, 0.6, 4
	weights := m.weights(query)
	for _, s := range m {
		hit := Hit{Name: s.Name, Lines: s.Lines[1:]}
		for _, w := range weights {
			n := float64(strings.Count(s.lower, w.word))
			hit.score += w.weight * n / (n + saturation*(1-lengthEffect+lengthEffect*float64(len(s.lower))/usualLength))
			if strings.Contains(s.Name, w.word) {
				hit.score += w.weight / 2
			}
		}
		if hit.score > 0 {
			hits = append(hits, hit)
		}
	}
	slices.SortStableFunc(hits, func(a, b Hit) int { return cmp.Compare(b.score, a.score) })
	hits = hits[:min(len(hits), limit)]
	for i := range hits {
		hits[i].Lines = bestLines(hits[i].Lines, weights, linesPerHit)
	}
	return hits
}

type weighted struct {
	word   string
	weight float64
}

// weights returns the words of a query. A rare one weighs more.
func (m Manual) weights(query string) (all []weighted) {
	words := strings.FieldsFunc(strings.ToLower(query), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' })
	for _, word := range words[:min(len(words), maxWords)] {
		for _, ending := range []string{"ies", "ing", "ed", "s", "y"} { // "retries" finds "retry"
			if stem, ok := strings.CutSuffix(word, ending); ok && len(stem) > 3 {
				word = stem
				break
			}
		}
		n := 0.0
		for _, s := range m {
			if strings.Contains(s.lower, word) {
				n++
			}
		}
		all = append(all, weighted{word, math.Log(1 + (float64(len(m))-n+0.5)/(n+0.5))})
	}
	return all
}

func bestLines(lines []string, weights []weighted, limit int) (best []string) {
	var order []int
	scores := make([]float64, len(lines))
	for i, line := range lines {
		for _, w := range weights {
			if strings.Contains(strings.ToLower(line), w.word) {
				scores[i] += w.weight
			}
		}
		if line != "" && !strings.HasPrefix(line, "```") {
			order = append(order, i)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(scores[b], scores[a]) })
	order = order[:min(len(order), limit)]
	slices.Sort(order)
	for _, i := range order {
		best = append(best, lines[i])
	}
	return best
}
