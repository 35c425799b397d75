package mongodb

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dapr/components-contrib/state"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo/options"

	"github.com/hyperdapr/dapr/pkg/blocks/state/jsonquery"
)

// sortKey is a field in the form by which the server sorts it. The server's own order of types is another.
type sortKey struct {
	Rank  jsonquery.Rank `bson:"rank"`
	Value any            `bson:"value"` // nil if all values of the rank tie
}

// Find implements jsonquery.Finder.
func (s *store) Find(ctx context.Context, q *jsonquery.Query) ([]jsonquery.Result, error) {
	cursor, err := s.collection.Aggregate(ctx, pipeline(q), options.Aggregate().SetAllowDiskUse(true))
	if err != nil {
		return nil, err
	}
	var found []struct {
		Document document           `bson:",inline"`
		Sorted   map[string]sortKey `bson:"_sorted"`
	}
	if err := cursor.All(ctx, &found); err != nil {
		return nil, err
	}
	results := make([]jsonquery.Result, len(found))
	for i := range found {
		d, r := &found[i].Document, &results[i]
		r.QueryItem = state.QueryItem{Key: d.Key, ETag: &d.ETag}
		if r.Data, err = d.data(); err != nil {
			r.Error = err.Error()
		}
		for n := range q.Sort {
			r.Sorted = append(r.Sorted, found[i].Sorted[sortName(n)].json())
		}
	}
	return results, nil
}

func sortName(n int) string { return "by" + strconv.Itoa(n) }

func pipeline(q *jsonquery.Query) []bson.M {
	own := "^" + strings.ReplaceAll(regexp.QuoteMeta(q.Prefix), "\x00", `\x00`) + `(?![\s\S]*\|\|)`
	key := bson.M{"$regex": own}
	match := bson.M{"_id": key, "$expr": alive()}
	if q.Filter != nil {
		match["$and"] = bson.A{translate(q.Filter)}
	}
	stages := []bson.M{{"$match": match}}

	order, keys := bson.D{}, bson.M{}
	for n, by := range q.Sort {
		direction := 1
		if by.Descending {
			direction = -1
		}
		keys["_sorted."+sortName(n)] = sortKeyOf(by.Path)
		order = append(order, bson.E{Key: "_sorted." + sortName(n), Value: direction})
	}
	switch {
	case len(q.Sort) > 0 && q.After != nil:
		stages = append(stages, bson.M{"$set": keys}, bson.M{"$match": bson.M{"$expr": after(q)}})
	case len(q.Sort) > 0:
		stages = append(stages, bson.M{"$set": keys})
	case q.After != nil:
		key["$gt"] = q.After.Key // the index of keys finds the page
	}
	stages = append(stages, bson.M{"$sort": append(order, bson.E{Key: "_id", Value: 1})}, bson.M{"$skip": q.Skip})
	if q.Limit > 0 {
		stages = append(stages, bson.M{"$limit": q.Limit})
	}
	return stages
}

// sortKeyOf returns an expression for the sortKey of a field.
func sortKeyOf(path jsonquery.Path) bson.M {
	var field any = "$value." + strings.Join(path, ".")
	if slices.ContainsFunc(path, func(name string) bool { return name == "" || name[0] == '$' }) { // this needs MongoDB 5
		field = "$value"
		for _, name := range path {
			object := bson.M{"$cond": bson.A{isOfType("$$parent", "object"), "$$parent", nil}}
			field = bson.M{"$let": bson.M{
				"vars": bson.M{"parent": field},
				"in":   bson.M{"$getField": bson.M{"field": bson.M{"$literal": name}, "input": object}},
			}}
		}
	}
	branch := func(key sortKey, types ...string) bson.M {
		return bson.M{"case": isOfType("$$field", types...), "then": key}
	}
	return bson.M{"$let": bson.M{"vars": bson.M{"field": field}, "in": bson.M{"$switch": bson.M{
		"branches": bson.A{
			branch(sortKey{jsonquery.RankNull, nil}, "missing", "null"),
			branch(sortKey{jsonquery.RankBool, "$$field"}, "bool"),
			branch(sortKey{jsonquery.RankNumber, "$$field"}, "int", "long", "double"),
			branch(sortKey{jsonquery.RankString, "$$field"}, "string"),
		},
		"default": sortKey{jsonquery.RankOther, nil},
	}}}}
}

func isOfType(expression string, types ...string) bson.M {
	return bson.M{"$in": bson.A{bson.M{"$type": expression}, types}}
}

// json returns a value with the same place in the order.
func (k sortKey) json() any {
	switch value := k.Value.(type) {
	case int32:
		return json.Number(strconv.Itoa(int(value)))
	case int64:
		return json.Number(strconv.FormatInt(value, 10))
	case float64: // with an exponent, it comes back as the same float64 and not as a nearby integer
		return json.Number(strconv.FormatFloat(value, 'e', -1, 64))
	}
	if k.Rank == jsonquery.RankOther {
		return []any{}
	}
	return k.Value
}

// after returns an expression that is true for the documents after the query's position.
func after(q *jsonquery.Query) bson.M {
	later := bson.M{"$gt": bson.A{"$_id", bson.M{"$literal": q.After.Key}}}
	for n, by := range slices.Backward(q.Sort) {
		last := sortKey{jsonquery.RankOf(q.After.Sorted[n]), q.After.Sorted[n]}
		if last.Rank == jsonquery.RankOther {
			last.Value = nil
		}
		beyond := "$gt"
		if by.Descending {
			beyond = "$lt"
		}
		pair := bson.A{"$_sorted." + sortName(n), bson.M{"$literal": last}}
		later = bson.M{"$cond": bson.A{bson.M{"$eq": pair}, later, bson.M{beyond: pair}}}
	}
	return later
}

// translate returns MongoDB's filter for that of a query. It can use the collection's indexes.
func translate(f *jsonquery.Filter) bson.M {
	field := "value." + strings.Join(f.Path, ".")
	operator := map[jsonquery.Operator]string{
		jsonquery.And: "$and", jsonquery.Or: "$or", jsonquery.In: "$or", jsonquery.NotIn: "$nor",
		jsonquery.Less: "$lt", jsonquery.LessOrEqual: "$lte", jsonquery.Greater: "$gt", jsonquery.GreaterOrEqual: "$gte",
	}[f.Operator]
	var parts bson.A
	switch f.Operator {
	case jsonquery.And, jsonquery.Or:
		for _, part := range f.Filters {
			parts = append(parts, translate(part))
		}
	case jsonquery.In, jsonquery.NotIn:
		scalars := bson.A{}
		for _, value := range f.Values {
			if jsonquery.RankOf(value) == jsonquery.RankOther { // $in refuses objects that look like operators
				parts = append(parts, bson.M{field: bson.M{"$eq": sortNames(value)}})
			} else {
				scalars = append(scalars, value)
			}
		}
		parts = append(parts, bson.M{field: bson.M{"$in": scalars}})
	default:
		return bson.M{field: bson.M{operator: f.Values[0]}}
	}
	return bson.M{operator: parts}
}

// sortNames gives the fields of objects a fixed order, because the server compares that too.
func sortNames(value any) any {
	switch value := value.(type) {
	case map[string]any:
		object := bson.D{}
		for _, name := range slices.Sorted(maps.Keys(value)) {
			object = append(object, bson.E{Key: name, Value: sortNames(value[name])})
		}
		return object
	case []any:
		array := bson.A{}
		for _, element := range value {
			array = append(array, sortNames(element))
		}
		return array
	}
	return value
}
