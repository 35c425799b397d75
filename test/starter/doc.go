// Package starter tests the projects of "dapr new" with the commands that it prints, and the setup file for xUnit.
package starter
