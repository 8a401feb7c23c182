"""A consumer that keeps running through a restore, after which a new message has the sequence of one that it has handled."""

import shutil

from world import scenario


def save_archive(node):
    archive = node.root / "backup.mmb"
    node.cli("backup", archive)
    return lambda: node.cli("restore", archive, "--config", node.root / "broker.json")


def save_directory(node):
    """After a return to this copy, even the leader epoch and the delivery ids repeat."""
    node.stop()
    copy = shutil.copytree(node.data, node.root / "copy")
    node.start()
    return lambda: copy.rename(node.data)


def restore(node, put_back):
    node.stop()
    shutil.rmtree(node.data)
    put_back()
    node.start()


class Restorable:
    """The consumer's handler holds a message that came after the backup."""

    def __init__(self, world, save, style="handler"):
        world.start(delivery_max_attempts=1)
        self.world, self.proxy = world, world.proxy()
        self.put_back = save(world.leader())
        self.consumer = world.consumer(self.proxy.address, style=style)
        world.fill("hold")
        self.consumer.expect_value("hold")

    def restore_and_publish(self, value):
        self.proxy.outage()
        restore(self.world.leader(), self.put_back)
        self.world.fill(value)
        self.proxy.heal()


@scenario()
def an_unconfirmed_ack_does_not_settle_another_message_after_a_restore(world):
    setup = Restorable(world, save_archive)
    setup.proxy.drop_responses()
    setup.consumer.call("release")
    world.expect_group(acknowledged=1)
    setup.restore_and_publish("new")
    setup.consumer.expect_value("new")
    world.expect_group(acknowledged=1)


@scenario(handler="handler", loop="loop")
def a_late_ack_does_not_settle_another_message_after_a_restore(world, style):
    setup = Restorable(world, save_directory, style)
    setup.restore_and_publish("throw")
    world.expect_group(in_flight=1)
    setup.consumer.call("release")
    world.expect_group(acknowledged=0, dead_letters=1)
    setup.consumer.expect_value("throw")
