package retrieval

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

// Lines says how a user's own JSON lines become documents.
type Lines struct {
	Index string
	// IDField is the field with each document's ID. Dots select a nested field.
	IDField string
}

// ImportLines is Import for a search store and an input whose lines are the contents of documents. It rejects a bad
// line like an item. But a bad first line is an error that changes nothing, because the file or the field is likely wrong.
func ImportLines(ctx context.Context, store stores.Store, in io.Reader, l Lines, overwrite bool, progress *Progress) error {
	im := &importer{store: store, overwrite: overwrite, progress: progress, batch: newBatch()}
	scanner := bufio.NewScanner(in)
	scanner.Buffer(nil, maxLine)
	number := 1
	for ; scanner.Scan(); number++ {
		line := bytes.TrimSpace(bytes.TrimPrefix(scanner.Bytes(), []byte("\ufeff")))
		if len(line) == 0 {
			continue
		}
		id, err := l.idOf(line)
		isFirst := im.collection == ""
		switch {
		case err != nil && isFirst:
			return fmt.Errorf("line %d: %w", number, err)
		case err != nil:
			progress.add(Counts{Rejected: 1})
			progress.Warn("Not imported: line %d: %v", number, err)
			continue
		case isFirst:
			if err := im.begin(ctx, collection{Name: l.Index}); err != nil || im.collection == "" {
				return err
			}
		}
		if err := im.addItem(ctx, stores.Item{ID: id, Content: bytes.Clone(line)}, len(line)); err != nil {
			return err
		}
		im.batch.lines[id] = number
	}
	switch err := scanner.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return fmt.Errorf("line %d: it is longer than %d MiB: write one JSON object on each line", number, maxLine>>20)
	case err != nil:
		return fmt.Errorf("line %d: %w", number, err)
	case im.collection == "":
		return errors.New("the input is empty")
	}
	return im.flush(ctx)
}

// idOf returns the ID in a line that is not empty. A number keeps its digits.
func (l Lines) idOf(line []byte) (string, error) {
	switch {
	case !utf8.Valid(line):
		return "", errors.New("it is not UTF-8: if the file is compressed or has another encoding, convert it first")
	case line[0] != '{':
		return "", errors.New(`it is not a JSON object: write one on each line, as "jq -c '.[]'" does for an array`)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(line, &fields); err != nil {
		return "", fmt.Errorf("it is not one whole JSON object: %w", err)
	}
	value := fieldAt(fields, l.IDField)
	var text string
	var number json.Number
	switch {
	case value == nil:
		return "", fmt.Errorf("it has no field %q, which --id-field names", l.IDField)
	case json.Unmarshal(value, &text) == nil && text != "":
		return text, nil
	case json.Unmarshal(value, &number) == nil && number != "":
		return number.String(), nil
	}
	return "", fmt.Errorf("its field %q must be a number, or a string that is not empty", l.IDField)
}

// fieldAt returns the value of a key, or else of a dotted path, or nil.
func fieldAt(fields map[string]json.RawMessage, name string) json.RawMessage {
	key, rest, isPath := strings.Cut(name, ".")
	var inner map[string]json.RawMessage
	if fields[name] != nil || !isPath || json.Unmarshal(fields[key], &inner) != nil {
		return fields[name]
	}
	return fieldAt(inner, rest)
}
