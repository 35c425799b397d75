apiVersion: v2
name: dapr_scheduler
description: Stores jobs and actor reminders, and fires them.
type: application
version: 0.0.0-edge
appVersion: edge
