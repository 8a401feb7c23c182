"""What the tests of mortarmq-migrate share. A test sets `source`, the options that name the source."""

from kafka_case import BIN, KafkaCase


class MigrationCase(KafkaCase):
    def migration(self, *arguments, token=None):
        return ["env", f"MORTARMQ_TOKEN={token or self.cluster.token}", BIN / "mortarmq-migrate", *arguments, *self.source,
                "--addr", self.cluster.addresses]

    def migrate(self, *arguments, token=None, **options):
        return self.run_program(*self.migration(*arguments, token=token), **options)

    def start_copy(self, *arguments):
        return self.background(f"copy{len(self.programs)}", *self.migration("copy", *arguments))
