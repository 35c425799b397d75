package meilisearch_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
)

type object = map[string]any

const apiKey = "secret-key"

// mock serves the part of the documented API of Meilisearch that the drivers use. It has no typos and no relevance.
type mock struct {
	url string

	mu      sync.Mutex
	indexes map[string]*index
	tasks   []object
	queue   []func() // the work of the last tasks
	paused  bool
	busyFor int    // the number of requests for a task that do not run the queue
	failure string // the code with which tasks fail
	// requests has the last body for each path.
	requests map[string]string
}

type index struct {
	settings  object
	documents map[string]object
}

// refusal is the code of an error. The mock panics with it.
type refusal string

func refuseIf(condition bool, code refusal) {
	if condition {
		panic(code)
	}
}

// attempt returns the error object for a refusal in f, or nil.
func attempt(f func()) (e object) {
	defer func() {
		if r := recover(); r != nil {
			e = object{"message": r, "code": r.(refusal), "type": "invalid_request"}
		}
	}()
	f()
	return nil
}

func newMock(t *testing.T) *mock {
	t.Helper()
	m := &mock{indexes: map[string]*index{}, requests: map[string]string{}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"status": "available"}`) })
	for pattern, serve := range m.routes() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			m.mu.Lock()
			defer m.mu.Unlock()
			var body, out any
			json.NewDecoder(r.Body).Decode(&body)
			text, _ := json.Marshal(body)
			m.requests[r.URL.Path] = string(text)
			e := attempt(func() {
				refuseIf(r.Header.Get("Authorization") != "Bearer "+apiKey, "invalid_api_key")
				out = serve(r.PathValue("uid"), body)
			})
			if e != nil {
				w.WriteHeader(cmp.Or(map[refusal]int{"invalid_api_key": 403, "index_not_found": 404}[e["code"].(refusal)], 400))
				out = e
			}
			json.NewEncoder(w).Encode(out)
		})
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	m.url = server.URL
	return m
}

func (m *mock) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *mock) index(uid string) *index {
	refuseIf(m.indexes[uid] == nil, "index_not_found")
	return m.indexes[uid]
}

func (m *mock) indexOrNew(uid string) *index {
	if m.indexes[uid] == nil {
		m.indexes[uid] = &index{object{"searchableAttributes": []any{"*"}, "pagination": object{"maxTotalHits": 1000}}, map[string]object{}}
	}
	return m.indexes[uid]
}

// task makes a route queue its work. Only a request for a task's status runs the queue.
func (m *mock) task(work func(uid string, body any)) func(string, any) any {
	return func(uid string, body any) any {
		m.queue = append(m.queue, func() { work(uid, body) })
		return object{"taskUid": len(m.tasks) + len(m.queue) - 1, "status": "enqueued"}
	}
}

func (m *mock) status(uid string, _ any) any {
	m.busyFor--
	for ; !m.paused && m.busyFor < 0 && len(m.queue) > 0; m.queue = m.queue[1:] {
		task := object{"status": "succeeded", "error": nil}
		if e := attempt(func() { refuseIf(m.failure != "", refusal(m.failure)); m.queue[0]() }); e != nil {
			task = object{"status": "failed", "error": e}
		}
		m.tasks = append(m.tasks, task)
	}
	if n, _ := strconv.Atoi(uid); n < len(m.tasks) {
		return m.tasks[n]
	}
	return object{"status": "enqueued"}
}

func documentID(id any) string {
	refuseIf(!regexp.MustCompile(`^[\w-]+$`).MatchString(id.(string)), "invalid_document_id")
	return id.(string)
}

func list(value any) []any {
	elements, _ := value.([]any)
	return elements
}

func (m *mock) routes() map[string]func(uid string, body any) any {
	return map[string]func(string, any) any{
		"GET /tasks/{uid}": m.status,
		"GET /indexes": func(string, any) any {
			results := []object{}
			for uid := range m.indexes {
				results = append(results, object{"uid": uid})
			}
			return object{"results": results, "total": len(results)}
		},
		"GET /indexes/{uid}":          func(uid string, _ any) any { m.index(uid); return object{"uid": uid} },
		"GET /indexes/{uid}/settings": func(uid string, _ any) any { return m.index(uid).settings },
		"GET /indexes/{uid}/stats":    func(uid string, _ any) any { return object{"numberOfDocuments": len(m.index(uid).documents)} },
		"DELETE /indexes/{uid}":       m.task(func(uid string, _ any) { m.index(uid); delete(m.indexes, uid) }),
		"PATCH /indexes/{uid}/settings": m.task(func(uid string, body any) {
			maps.DeleteFunc(body.(object), func(_ string, value any) bool { return value == nil })
			maps.Copy(m.indexOrNew(uid).settings, body.(object))
		}),
		"POST /indexes/{uid}/documents": m.task(func(uid string, body any) {
			for _, document := range list(body) {
				m.indexOrNew(uid).documents[documentID(document.(object)["id"])] = document.(object)
			}
		}),
		"POST /indexes/{uid}/documents/delete-batch": m.task(func(uid string, body any) {
			for _, id := range list(body) {
				delete(m.index(uid).documents, documentID(id))
			}
		}),
		"POST /indexes/{uid}/documents/delete": m.task(func(uid string, body any) {
			refuseIf(body.(object)["filter"] == "", "invalid_document_filter")
			for _, id := range m.index(uid).matching(body.(object)) {
				delete(m.index(uid).documents, id.(string))
			}
		}),
		"POST /indexes/{uid}/documents/fetch": func(uid string, body any) any {
			results := []object{}
			ids := list(body.(object)["ids"])
			if ids == nil {
				ids = m.index(uid).matching(body.(object))
			}
			for _, id := range ids {
				if document := m.index(uid).documents[documentID(id)]; document != nil {
					results = append(results, display(document, body.(object)))
				}
			}
			return object{"results": page(results, body.(object))}
		},
		"POST /indexes/{uid}/fields": func(uid string, body any) any {
			all, results := map[string]string{}, []object{}
			for _, document := range m.index(uid).documents {
				flatten(all, "", document)
			}
			for name := range all {
				if m.index(uid).declares("searchableAttributes", name) {
					results = append(results, object{"name": name})
				}
			}
			return object{"results": page(results, body.(object))}
		},
		"POST /indexes/{uid}/search": func(uid string, body any) any { return m.index(uid).search(body.(object)) },
		"POST /multi-search": func(_ string, body any) any {
			var results []object
			for _, q := range list(body.(object)["queries"]) {
				results = append(results, m.index(q.(object)["indexUid"].(string)).search(q.(object)))
			}
			return object{"results": results}
		},
	}
}

// matching returns the sorted IDs of the documents that pass the filter of a request, if it has one.
func (x *index) matching(q object) (ids []any) {
	var f *filter.Expr
	if text, _ := q["filter"].(string); text != "" {
		f = x.parse(text)
	}
	for _, id := range slices.Sorted(maps.Keys(x.documents)) {
		if f.Match(x.documents[id]) {
			ids = append(ids, id)
		}
	}
	return ids
}

func page(all []object, q object) []object {
	offset, _ := q["offset"].(float64)
	limit, _ := q["limit"].(float64)
	return all[min(int(offset), len(all)):min(int(offset+cmp.Or(limit, 20)), len(all))]
}

func display(document, q object) object {
	shown := maps.Clone(document)
	if names := list(q["attributesToRetrieve"]); names != nil {
		maps.DeleteFunc(shown, func(key string, _ any) bool { return !slices.Contains(names, any(key)) })
	}
	delete(shown, "_vectors")
	if q["retrieveVectors"] == true {
		shown["_vectors"] = object{"default": object{"embeddings": []any{document["_vectors"].(object)["default"]}, "regenerate": false}}
	}
	return shown
}

func flatten(texts map[string]string, prefix string, document object) {
	for key, value := range document {
		if nested, ok := value.(object); ok {
			flatten(texts, prefix+key+".", nested)
		} else if elements, ok := value.([]any); ok {
			for _, element := range elements {
				flatten(texts, prefix, object{key: element})
			}
		} else {
			texts[prefix+key] += fmt.Sprint(value, " ")
		}
	}
}

func (x *index) declares(setting, name string) bool {
	return slices.ContainsFunc(list(x.settings[setting]), func(declared any) bool {
		return declared == "*" || strings.HasPrefix(name+".", declared.(string)+".")
	})
}

func words(text string) []string {
	return regexp.MustCompile(`[\w^]+`).FindAllString(strings.ReplaceAll(strings.ToLower(text), "é", "e"), -1)
}

// hasText needs only the first word, like the default matching strategy.
func hasText(document, q object) bool {
	text, _ := q["q"].(string)
	if words(text) == nil {
		return true
	}
	texts, names := map[string]string{}, list(q["attributesToSearchOn"])
	flatten(texts, "", document)
	for name, value := range texts {
		if (names == nil || slices.Contains(names, any(name))) && slices.Contains(words(value), words(text)[0]) {
			return true
		}
	}
	return false
}

func dot(a, b any) (sum float64) {
	refuseIf(len(list(a)) != len(list(b)), "invalid_vector_dimensions")
	for i, v := range list(a) {
		sum += v.(float64) * list(b)[i].(float64)
	}
	return sum
}

func (x *index) search(q object) object {
	all := &filter.Expr{Op: filter.And}
	if text, ok := q["filter"].(string); ok {
		q["filter"] = []any{text}
	}
	for _, text := range list(q["filter"]) {
		all.Children = append(all.Children, x.parse(text.(string)))
	}
	hits := []object{}
	for _, id := range slices.Sorted(maps.Keys(x.documents)) {
		document := x.documents[id]
		if !all.Match(document) || !hasText(document, q) {
			continue
		}
		hit, score := display(document, q), 1.0
		if a := q["vector"]; a != nil {
			refuseIf(q["hybrid"] == nil, "missing_search_hybrid")
			b := document["_vectors"].(object)["default"]
			score = (1 + dot(a, b)/math.Sqrt(dot(a, a)*dot(b, b))) / 2
		}
		if q["showRankingScore"] == true {
			hit["_rankingScore"] = score
		}
		if q["attributesToHighlight"] != nil {
			text, _ := json.Marshal(document)
			hit["_formatted"] = json.RawMessage(strings.ReplaceAll(string(text), q["q"].(string), "<em>"+q["q"].(string)+"</em>"))
		}
		hits = append(hits, hit)
	}
	sortBy := func(name string, sign float64) {
		key := func(hit object) float64 {
			if number, ok := hit[name].(float64); ok {
				return sign * number
			}
			return math.Inf(1)
		}
		slices.SortStableFunc(hits, func(a, b object) int { return cmp.Compare(key(a), key(b)) })
	}
	sortBy("_rankingScore", -1)
	for _, rule := range slices.Backward(list(q["sort"])) {
		name, direction, _ := strings.Cut(rule.(string), ":")
		refuseIf(!x.declares("sortableAttributes", name), "invalid_search_sort")
		sortBy(name, map[string]float64{"asc": 1, "desc": -1}[direction])
	}
	return object{"hits": page(hits, q), "estimatedTotalHits": len(hits)}
}

type filterParser struct {
	*index
	tokens []string
}

func (x *index) parse(text string) *filter.Expr {
	p := filterParser{x, regexp.MustCompile(`(?s)"(\\.|[^"\\])*"|[<>]=?|\w+|\S`).FindAllString(text, -1)}
	e := p.or()
	refuseIf(len(p.tokens) > 0, "invalid_search_filter")
	return e
}

func (p *filterParser) take(tokens ...string) bool {
	found := len(p.tokens) >= len(tokens) && slices.Equal(p.tokens[:len(tokens)], tokens)
	if found {
		p.tokens = p.tokens[len(tokens):]
	}
	return found
}

func (p *filterParser) quoted() string {
	refuseIf(len(p.tokens) == 0 || len(p.tokens[0]) < 2 || p.tokens[0][0] != '"', "invalid_search_filter")
	text := p.tokens[0]
	p.tokens = p.tokens[1:]
	return regexp.MustCompile(`\\(.)`).ReplaceAllString(text[1:len(text)-1], "$1")
}

// values returns what a value can mean: the syntax has no types.
func (p *filterParser) values() []any {
	text := p.quoted()
	var scalar any
	if json.Unmarshal([]byte(text), &scalar) == nil && scalar != nil {
		return []any{scalar, text}
	}
	return []any{text}
}

func (p *filterParser) join(op filter.Op, word string, operand func() *filter.Expr) *filter.Expr {
	e := &filter.Expr{Op: op, Children: []*filter.Expr{operand()}}
	for p.take(word) {
		e.Children = append(e.Children, operand())
	}
	return e
}

func (p *filterParser) or() *filter.Expr {
	return p.join(filter.Or, "OR", func() *filter.Expr { return p.join(filter.And, "AND", p.condition) })
}

func (p *filterParser) condition() *filter.Expr {
	if p.take("NOT") {
		return &filter.Expr{Op: filter.Not, Children: []*filter.Expr{p.condition()}}
	}
	if p.take("(") {
		e := p.or()
		refuseIf(!p.take(")"), "invalid_search_filter")
		return e
	}
	name := p.quoted()
	refuseIf(!p.declares("filterableAttributes", name), "invalid_search_filter")
	e := &filter.Expr{Op: filter.In, Path: strings.Split(name, ".")}
	switch {
	case p.take("EXISTS"):
		e.Op = filter.Exists
	case p.take("IS", "NULL"):
		e.Values = []any{nil}
	case p.take("IS", "EMPTY"):
		e.Values = []any{""}
	case p.take("IN", "["):
		for ; !p.take("]"); p.take(",") {
			e.Values = append(e.Values, slices.DeleteFunc(p.values(), func(v any) bool { return v == "" })...)
		}
	default:
		for token, op := range map[string]filter.Op{">": filter.Greater, ">=": filter.GreaterOrEqual, "<": filter.Less, "<=": filter.LessOrEqual} {
			if p.take(token) {
				e.Op = op
			}
		}
		e.Values = p.values()
	}
	return e
}
