"""Shows WebKitGTK pages that share a temporary profile, each in a window of its own. host.mjs starts this.

Each line of the standard input is a call of a method of `Host`, as a JSON array with its name and its arguments. An
empty line is printed after each. The program ends with its input.
"""
import json
import sys
import tempfile

import gi

gi.require_versions({"Gdk": "3.0", "Gtk": "3.0", "WebKit2": "4.1"})
import devices  # noqa: E402
from gi.repository import GLib, Gtk, WebKit2  # noqa: E402


class Host:
    def __init__(self, profile: str) -> None:
        # An ephemeral profile could not store a Blob.
        data = WebKit2.WebsiteDataManager(base_data_directory=profile, base_cache_directory=f"{profile}/cache")
        data.set_network_proxy_settings(WebKit2.NetworkProxyMode.NO_PROXY, None)
        self.context = WebKit2.WebContext(website_data_manager=data)
        self.windows: dict[int, Gtk.Window] = {}

    def set_language(self, tag: str) -> None:
        self.context.set_preferred_languages([tag])

    def open(self, page: int, width: int, height: int) -> None:
        settings = WebKit2.Settings(
            enable_developer_extras=True,
            # Without a GPU, WebKit would emulate one.
            hardware_acceleration_policy=WebKit2.HardwareAccelerationPolicy.NEVER,
        )
        view = WebKit2.WebView(web_context=self.context, settings=settings)
        view.connect("context-menu", lambda *_: True)
        view.connect("web-process-terminated", on_crash)
        messages = view.get_user_content_manager()
        messages.connect("script-message-received::input", lambda _, message: send_input(view, message))
        messages.register_script_message_handler("input")
        window = Gtk.Window(default_width=width, default_height=height)
        window.add(view)
        window.show_all()
        devices.focus(view)
        view.load_uri("about:blank")
        self.windows[page] = window

    def resize(self, page: int, width: int, height: int) -> None:
        self.windows[page].resize(width, height)

    def close(self, page: int) -> None:
        self.windows.pop(page).destroy()

    def on_line(self, channel: GLib.IOChannel, _: GLib.IOCondition) -> bool:
        line = channel.readline()
        if not line:
            Gtk.main_quit()
            return False
        name, *arguments = json.loads(line)
        getattr(self, name)(*arguments)
        print(flush=True)
        return True


def on_crash(_: WebKit2.WebView, reason: WebKit2.WebProcessTerminationReason) -> None:
    raise RuntimeError(f"the process of a page has ended: {reason.value_nick}")


def send_input(view: WebKit2.WebView, message: WebKit2.JavascriptResult) -> None:
    devices.send(view, json.loads(message.get_js_value().to_json(0)))


def stop(*error) -> None:
    sys.__excepthook__(*error)
    Gtk.main_quit()


def main() -> None:
    # GTK would continue after an error in a callback.
    sys.excepthook = stop
    with tempfile.TemporaryDirectory(prefix="yin-webkit-", ignore_cleanup_errors=True) as profile:
        host = Host(profile)
        channel = GLib.IOChannel.unix_new(sys.stdin.fileno())
        GLib.io_add_watch(channel, GLib.PRIORITY_DEFAULT, GLib.IO_IN | GLib.IO_HUP, host.on_line)
        Gtk.main()


main()
