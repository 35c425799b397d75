// Package dockerfiles builds the projects of "dapr new" with their Dockerfiles, and runs their apps in the images.
package dockerfiles
