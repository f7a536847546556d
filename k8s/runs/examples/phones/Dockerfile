FROM docker.io/library/debian:13-slim
RUN apt-get update && apt-get install --yes --no-install-recommends adb && rm -r /var/lib/apt/lists/*
