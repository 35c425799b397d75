// Package driver is the contract between the state block and its drivers. Every driver implements the Store of
// components-contrib. Capabilities lists all that a driver may do beyond that. The other files have what many drivers
// share: batches, rules for keys, scans and raw rows.
package driver

import (
	"slices"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/state/jsonquery"
)

// Capabilities says what one driver can do. A field is nil or false if the driver lacks the capability.
type Capabilities struct {
	// Features are those that the metadata API shows.
	Features []contrib.Feature

	// Reads and writes

	Transactional    contrib.TransactionalStore
	MaxOperations    int // of a transaction; no limit if below 1
	Batches          BatchLimits
	KeyRule          KeyChecker
	DropsPrefix      bool // keys are stored without their prefix, so all apps share them
	HasDefaultTTL    bool // the database can have a time to live for all values, which -1 turns off
	ReportsConflicts bool // see ConflictReporter
	Unthrottled      bool // see Unthrottled
	SettingsReviewer SettingsReviewer

	// Queries and lists of keys

	Finder        jsonquery.Finder
	Querier       contrib.Querier
	Lister        contrib.KeysLiker
	ListsByPrefix bool // see PrefixLister
	KeyScanner    KeyScanner

	// Actors and workflows

	UniqueETagger UniqueETagger
	ETagPredictor ETagPredictor
	FencedWriter  FencedWriter
	SlotFinder    SlotFinder
	Scanner       Scanner
	Indexer       Indexer
	IndexKeeper   IndexKeeper
	InstanceIndex instanceindex.Driver

	// Exports, imports and re-encryption

	RowReader      RowReader
	Snapshotter    Snapshotter
	RowWriter      RowWriter
	ValueChecker   ValueChecker
	WriteChecker   WriteChecker
	KeyFolder      KeyFolder
	DocumentWriter DocumentWriter
	HasPartitions  bool // one key can be in several partitions
	// ComparesValues says that the driver takes the metadata stateapi.ExpectedValue. No other driver gets it, because a
	// driver may store a request's metadata with the row.
	ComparesValues bool
}

// Inspect returns the capabilities of a driver. Call it after Init, because some depend on the component's settings.
func Inspect(d contrib.Store) *Capabilities {
	c := &Capabilities{
		Features: d.Features(),

		Batches:          BatchLimitsOf(d),
		KeyRule:          as[KeyChecker](d),
		HasDefaultTTL:    is[interface{ HasDefaultTTL() }](d),
		Unthrottled:      is[Unthrottled](d),
		ReportsConflicts: is[ConflictReporter](d),
		SettingsReviewer: as[SettingsReviewer](d),

		Finder:        as[jsonquery.Finder](d),
		Lister:        as[contrib.KeysLiker](d),
		ListsByPrefix: is[PrefixLister](d),
		KeyScanner:    as[KeyScanner](d),

		UniqueETagger: as[UniqueETagger](d),
		ETagPredictor: as[ETagPredictor](d),
		FencedWriter:  as[FencedWriter](d),
		SlotFinder:    as[SlotFinder](d),
		Scanner:       as[Scanner](d),
		Indexer:       as[Indexer](d),
		IndexKeeper:   as[IndexKeeper](d),
		InstanceIndex: as[instanceindex.Driver](d),

		RowReader:      as[RowReader](d),
		Snapshotter:    as[Snapshotter](d),
		RowWriter:      as[RowWriter](d),
		ValueChecker:   as[ValueChecker](d),
		WriteChecker:   as[WriteChecker](d),
		KeyFolder:      as[KeyFolder](d),
		DocumentWriter: as[DocumentWriter](d),
		HasPartitions:  is[Partitioner](d),
		ComparesValues: is[interface{ ComparesValues() }](d),
	}
	if c.Has(contrib.FeatureTransactional) {
		c.Transactional = as[contrib.TransactionalStore](d)
	}
	if limited, ok := d.(contrib.TransactionalStoreMultiMaxSize); ok {
		c.MaxOperations = limited.MultiMaxSize()
	}
	if blobs, ok := d.(interface{ DropsPrefix() bool }); ok {
		c.DropsPrefix = blobs.DropsPrefix()
	}
	// Redis and pluggable stores can support queries although their features do not list them.
	unlisted, ok := d.(interface{ AnswersQueries() bool })
	answersQueries := ok && unlisted.AnswersQueries()
	if answersQueries || c.Has(contrib.FeatureQueryAPI) {
		c.Querier = as[contrib.Querier](d)
	}
	return c
}

// Has reports whether the driver lists a feature.
func (c *Capabilities) Has(feature contrib.Feature) bool { return slices.Contains(c.Features, feature) }

func as[Interface any](d contrib.Store) Interface {
	implementation, _ := d.(Interface)
	return implementation
}

func is[Interface any](d contrib.Store) bool {
	_, ok := d.(Interface)
	return ok
}
