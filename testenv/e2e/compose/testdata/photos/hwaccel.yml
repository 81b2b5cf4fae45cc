services:
  cpu:
    environment: {STORE: postgres}
