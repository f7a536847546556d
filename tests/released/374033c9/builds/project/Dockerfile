FROM scratch
COPY hatrack.toml /
