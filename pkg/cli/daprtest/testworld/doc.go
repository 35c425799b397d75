// Package testworld runs tests against apps in isolated environments. It does the work of "dapr test", which
// docs/guide/testing.md describes.
//
// The package has three main types:
//
//   - A run is one call of [Run]. It starts the first environment, and further ones when tests ask for them. The further
//     environments end before the first one does, and all of them live in this process.
//   - An environment is one isolated copy of the apps. It has its own temporary directory, ports, virtual time and test API,
//     and its own local service with the broker, the stores and the scheduler.
//   - An owner is the test or the shell that has asked for an environment, with "dapr test up" or POST /environments. It
//     gets the environment's variables, and gives the environment back when it is done. An environment without an owner
//     runs the test command, and ends with it. One test can borrow that environment: see loan.
//
// To follow an environment from its start to its end, begin with environment.execute.
//
// Two contexts carry the user's signals. The first signal ends ctx, which stops the tests and begins an orderly end. The
// second signal ends forced, after which processes get no more grace.
package testworld
