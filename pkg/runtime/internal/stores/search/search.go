// Package search is the building block for full-text search in indexes of JSON documents.
package search
