package binarystore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// These limit the number of files on a page. The maximum is that of S3.
const (
	defaultPageSize = 100
	maxPageSize     = 1000
)

// Listing asks for one page of a store's files.
type Listing struct {
	Store string
	// Prefix selects the names that begin with this text.
	Prefix string
	// PageSize is the most files on the page. 0 selects the default, and a larger one than the maximum the maximum.
	PageSize uint32
	// Token is Next of the previous page, or empty for the first page.
	Token string
}

// List returns a page whose files are sorted by name. Their names lack the store's prefix.
func (b *Block) List(ctx context.Context, l Listing) (Page, error) {
	open, err := b.acquire(l.Store)
	if err != nil {
		return Page{}, err
	}
	defer open.Release()
	s := open.Component
	if err := checkPrefix(l.Prefix, maxName-len(s.prefix)); err != nil {
		return Page{}, errMalformed(err)
	}
	prefix := s.prefix + l.Prefix
	cursor, mistake := retrieval.Cursor(l.Token, prefix)
	if mistake != nil {
		return Page{}, errMalformed(fmt.Errorf("%w, with the same prefix", mistake))
	}
	limit := int(min(cmp.Or(l.PageSize, defaultPageSize), maxPageSize))
	found, err := outbound.Call(ctx, s.target, opList, func(ctx context.Context) (Page, error) { return s.List(ctx, prefix, cursor, limit) })
	if err != nil {
		return Page{}, errList(l.Store, err)
	}

	page := Page{Files: make([]Entry, 0, len(found.Files)), Warnings: found.Warnings, Next: retrieval.Token(found.Next, prefix)}
	for _, file := range found.Files {
		isDirectory := file.Size == 0 && strings.HasSuffix(file.Name, "/") // the consoles of object stores create these
		if isDirectory || !strings.HasPrefix(file.Name, prefix) {
			continue
		}
		file.Name = file.Name[len(s.prefix):]
		if err := checkName(file.Name, maxName-len(s.prefix)); err != nil {
			page.Warnings = append(page.Warnings, fmt.Sprintf("a file that another program has stored cannot be read until you rename it: %v", err))
			continue
		}
		page.Files = append(page.Files, file)
	}
	slices.SortFunc(page.Files, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	for _, warning := range page.Warnings {
		b.log.Warn("a listing of files is incomplete", "component", l.Store, "reason", warning)
	}
	return page, nil
}
