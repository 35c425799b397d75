package mongodb

import (
	"cmp"
	"fmt"
	"strconv"

	"go.mongodb.org/mongo-driver/mongo/options"
	"go.mongodb.org/mongo-driver/mongo/readconcern"
	"go.mongodb.org/mongo-driver/mongo/readpref"
	"go.mongodb.org/mongo-driver/mongo/writeconcern"
	"go.mongodb.org/mongo-driver/x/mongo/driver/connstring"
)

const majority = "majority"

// concerns returns the concerns outside transactions. Each value comes from the component's setting, or else from the
// connection string, or else is the default.
func (c *settings) concerns(given *connstring.ConnString) (*options.CollectionOptions, error) {
	// A failover rolls back what only the primary has. The server's own default would not do, because it is 1 before
	// MongoDB 5.0, and in a replica set with an arbiter.
	write := writeconcern.WriteConcern{W: majority, Journal: new(true), WTimeout: timeout}
	if given.WNumber > 0 {
		write.W = given.WNumber
	}
	write = overridden(write, given)
	switch members, err := strconv.Atoi(c.WriteConcern); {
	case err == nil:
		write.W = members
	case c.WriteConcern == majority:
		write.W = majority
	case c.WriteConcern != "":
		return nil, fmt.Errorf("metadata writeConcern is %q: write majority or a number", c.WriteConcern)
	}
	switch level := cmp.Or(c.ReadConcern, given.ReadConcernLevel, "local"); level {
	case "local", majority, "available", "linearizable", "snapshot":
		return options.Collection().SetWriteConcern(&write).SetReadConcern(&readconcern.ReadConcern{Level: level}), nil
	default:
		return nil, fmt.Errorf("metadata readConcern, or readConcernLevel in the connection string, is %q: "+
			"write local, majority, available, linearizable or snapshot", level)
	}
}

// transactionOptions returns the options of transactions. They never settle for one member, because the server guarantees
// their snapshot only if they are replicated.
func transactionOptions(given *connstring.ConnString) *options.TransactionOptions {
	write := overridden(writeconcern.WriteConcern{W: majority}, given)
	if given.WNumber > 1 {
		write.W = given.WNumber
	}
	return options.Transaction().SetReadConcern(readconcern.Snapshot()).SetWriteConcern(&write).SetReadPreference(readpref.Primary())
}

// overridden returns a write concern with the options of the connection string, except a w that is a number.
func overridden(write writeconcern.WriteConcern, given *connstring.ConnString) writeconcern.WriteConcern {
	if given.WString != "" {
		write.W = given.WString
	}
	if given.JSet {
		write.Journal = &given.J
	}
	if given.WTimeoutSet {
		write.WTimeout = given.WTimeout
	}
	return write
}
