// Package stateapi has the routes and messages with which the CLI exports, imports and re-encrypts the state of an app.
package stateapi
