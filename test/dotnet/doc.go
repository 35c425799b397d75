// Package dotnet runs a real ASP.NET Core app, in the directory shop, with the command line and its sidecars.
package dotnet
