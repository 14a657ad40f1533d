# syntax=docker/dockerfile:1
# The image for workers, the archiver, the console and operator commands. From the repository root:
#   docker build -f deploy/Dockerfile -t seatwarden:local .
ARG PYTHON=python:3.15-slim-bookworm

# Python dependencies come only from lock files, and their hashes are verified.
FROM ${PYTHON} AS wheel
WORKDIR /src
COPY requirements.lock ./
RUN python -m venv /tools \
    && /tools/bin/pip install --no-cache-dir --no-deps --require-hashes -r requirements.lock
COPY pyproject.toml README.md LICENSE ./
COPY actors ./actors
COPY statecharts ./statecharts
RUN /tools/bin/pip wheel --no-cache-dir --no-deps --no-build-isolation --wheel-dir /wheels .

FROM ${PYTHON} AS installed
COPY deploy/requirements.lock /tmp/
RUN python -m venv /opt/seatwarden \
    && /opt/seatwarden/bin/pip install --no-cache-dir --no-deps --require-hashes -r /tmp/requirements.lock
COPY --from=wheel /wheels /wheels
RUN /opt/seatwarden/bin/pip install --no-cache-dir --no-deps --no-index /wheels/*.whl \
    && /opt/seatwarden/bin/pip check \
    && /opt/seatwarden/bin/pip uninstall --yes pip \
    && /opt/seatwarden/bin/python -c "from actors.cli.app import build_app; build_app()"

FROM ${PYTHON}
LABEL org.opencontainers.image.title="seatwarden" \
      org.opencontainers.image.description="Decides what happens when a poker player disconnects during their turn" \
      org.opencontainers.image.licenses="MIT"
# The console draws diagrams with Graphviz, which needs a font with Arial's metrics to size labels.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends graphviz fonts-liberation \
    && rm -rf /var/lib/apt/lists/*
RUN groupadd --gid 10001 seatwarden \
    && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin seatwarden
COPY --from=installed /opt/seatwarden /opt/seatwarden
# With the archive in PostgreSQL the root filesystem can be read-only. Only a large export needs /tmp.
ENV PATH=/opt/seatwarden/bin:$PATH \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONUNBUFFERED=1 \
    SEATWARDEN_HEALTH=0.0.0.0:8641 \
    SEATWARDEN_LOG_FORMAT=json
USER 10001:10001
WORKDIR /
# 8641: health checks and metrics of a worker or archiver. 8642: `seatwarden console`.
EXPOSE 8641 8642
STOPSIGNAL SIGTERM
# Check liveness, not readiness: restarting does not help a worker that cannot reach the broker.
# Docker can set http_proxy in every container, and a proxy cannot reach this port.
HEALTHCHECK --interval=10s --timeout=6s --start-period=20s --retries=3 \
    CMD ["python", "-c", "import os, urllib.request as web; web.build_opener(web.ProxyHandler({})).open('http://127.0.0.1:%s/live' % os.environ['SEATWARDEN_HEALTH'].rpartition(':')[2], timeout=5)"]
ENTRYPOINT ["seatwarden"]
CMD ["run"]
