// Package tcptable lists the TCP sockets of Linux. It is empty on other systems.
//
// The library prometheus/procfs has deprecated its reader of these tables, which also parses every address of every
// socket before it returns the first.
package tcptable
