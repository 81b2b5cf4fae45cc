services:
  app:
    ports: ["80:8000"]
