// Package disk tells how much room a disk has, and recognizes a full one.
package disk
