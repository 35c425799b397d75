// Package java runs a Spring Boot app with Dapr's SDK, in the directory shop, and its JUnit tests, in the directory tests.
package java
