// Package smalldisk gives a test on Linux a disk that it can fill.
package smalldisk
