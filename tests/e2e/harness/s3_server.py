"""Runs the S3 service of moto on the loopback port that the argument names."""

import logging
import sys
import threading

from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug.serving import make_server


def main():
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    service, lock = create_backend_app("s3"), threading.Lock()

    def one_at_a_time(environment, respond):
        # moto does not lock its tables, and a conditional write has to be atomic.
        with lock:
            return list(service(environment, respond))

    make_server("127.0.0.1", int(sys.argv[1]), one_at_a_time, threaded=True).serve_forever()


if __name__ == "__main__":
    main()
