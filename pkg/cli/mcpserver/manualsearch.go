package mcpserver

import (
	"cmp"
	"io/fs"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/hyperdapr/dapr/docs"
)

// This file searches the manual that is compiled into the program. It reads no file.

// maxWords is the number of words of a query that count.
const maxWords = 12

// Section is the text from one heading to the next.
type Section struct {
	// Name is the page's path from docs/ and the anchor: "guide/workflow-patterns.md#saga".
	Name string
	// Lines begins with the heading. The target of each link to the manual is the name of a section or a page.
	Lines []string

	lower string
}

// Manual is the sections of all pages for users.
type Manual struct {
	// all has every section that can be read, and searched has those of the guide and the reference.
	all, searched []Section
}

var (
	heading     = regexp.MustCompile(`^#{1,4} +(.+)`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
	// link matches the end of a link to a page or a section. It does not match a URL.
	link = regexp.MustCompile(`\]\(([\w./-]+\.md)?(#[^)\s]+)?\)`)
	// directories removes the directories from names and links, because they are no keywords: "guide" contains "id".
	directories = strings.NewReplacer("guide/", "", "reference/", "")
)

// LoadManual divides the pages into sections.
func LoadManual() Manual {
	searched := slices.Concat(sectionsOf("guide/*.md"), sectionsOf("reference/*.md"))
	return Manual{all: slices.Concat(searched, sectionsOf("contributing/*.md")), searched: searched}
}

// sectionsOf returns the sections of all pages whose paths match the pattern.
func sectionsOf(pattern string) (all []Section) {
	pages, _ := fs.Glob(docs.Pages, pattern) // fails only for a wrong pattern
	for _, page := range pages {
		text, _ := docs.Pages.ReadFile(page) // it has just been listed
		all = append(all, sections(page, string(text))...)
	}
	return all
}

func sections(page, text string) (all []Section) {
	inCode, used := false, map[string]int{}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		inCode = inCode != strings.HasPrefix(line, "```")
		if match := heading.FindStringSubmatch(line); match != nil && !inCode {
			title := strings.ToLower(link.ReplaceAllString(match[1], ""))
			anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-")
			name := page + "#" + anchor
			if n := used[anchor]; n > 0 {
				name += "-" + strconv.Itoa(n)
			}
			used[anchor]++
			all = append(all, Section{Name: name})
		}
		if !inCode {
			line = resolveLinks(page, line)
		}
		if len(all) > 0 {
			all[len(all)-1].Lines = append(all[len(all)-1].Lines, line)
		}
	}
	for i, s := range all {
		all[i].lower = searchable(strings.Join(s.Lines, "\n"))
	}
	return all
}

// resolveLinks makes the links in a line of a page relative to docs/, so that a reader can pass their targets to Read.
// Otherwise "state.md" would mean one page in the guide, and another in the reference.
func resolveLinks(page, line string) string {
	return link.ReplaceAllStringFunc(line, func(text string) string {
		match := link.FindStringSubmatch(text)
		file, anchor := match[1], match[2]
		switch {
		case file != "":
			return "](" + path.Join(path.Dir(page), file) + anchor + ")"
		case anchor != "":
			return "](" + page + anchor + ")"
		}
		return text
	})
}

// searchable returns the form of a text in which the words of a query are looked for.
func searchable(text string) string { return directories.Replace(strings.ToLower(text)) }

// belongsTo reports whether the name identifies the section or its page.
func (s Section) belongsTo(name string) bool {
	return s.Name == name || strings.HasPrefix(s.Name, name+"#")
}

// Read returns the lines of a section, or of a whole page if the name has no anchor. The name may lack its directory,
// as "cli.md" does. Read also finds a section that has moved between the reference and the guide. It returns nil for an
// unknown name.
func (m Manual) Read(name string) (lines []string) {
	bare := directories.Replace(name)
	for _, candidate := range []string{name, "guide/" + bare, "reference/" + bare, "contributing/" + name} {
		for _, s := range m.all {
			if s.belongsTo(candidate) {
				lines = append(lines, s.Lines...)
			}
		}
		if len(lines) > 0 {
			return lines
		}
	}
	return nil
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
	for _, s := range m.searched {
		hit := Hit{Name: s.Name, Lines: s.Lines[1:]}
		name := searchable(s.Name)
		for _, w := range weights {
			n := float64(strings.Count(s.lower, w.word))
			hit.score += w.weight * n / (n + saturation*(1-lengthEffect+lengthEffect*float64(len(s.lower))/usualLength))
			if strings.Contains(name, w.word) {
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
		for _, s := range m.searched {
			if strings.Contains(s.lower, word) {
				n++
			}
		}
		all = append(all, weighted{word, math.Log(1 + (float64(len(m.searched))-n+0.5)/(n+0.5))})
	}
	return all
}

func bestLines(lines []string, weights []weighted, limit int) (best []string) {
	var order []int
	scores := make([]float64, len(lines))
	for i, line := range lines {
		for _, w := range weights {
			if strings.Contains(searchable(line), w.word) {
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
