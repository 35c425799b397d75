dapr_scheduler:
  postgresql: {secretName: ""}
schedulerBackup: {enabled: true, keep: 24}
