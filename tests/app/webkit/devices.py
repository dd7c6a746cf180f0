"""A mouse and a keyboard for a WebKitGTK view. Their events take the path of real ones, so a page trusts them."""
from gi.repository import Gdk, Gtk

MODIFIERS = {
    "altKey": Gdk.ModifierType.MOD1_MASK,
    "ctrlKey": Gdk.ModifierType.CONTROL_MASK,
    "metaKey": Gdk.ModifierType.META_MASK,
    "shiftKey": Gdk.ModifierType.SHIFT_MASK,
}
# The keys whose name in X11 is not that in the DOM.
KEY_NAMES = {
    "Alt": "Alt_L",
    "ArrowDown": "Down",
    "ArrowLeft": "Left",
    "ArrowRight": "Right",
    "ArrowUp": "Up",
    "Backspace": "BackSpace",
    "Control": "Control_L",
    "Enter": "Return",
    "Meta": "Meta_L",
    "PageDown": "Page_Down",
    "PageUp": "Page_Up",
    "Shift": "Shift_L",
}
TYPES = {
    "keydown": Gdk.EventType.KEY_PRESS,
    "keyup": Gdk.EventType.KEY_RELEASE,
    "mousedown": Gdk.EventType.BUTTON_PRESS,
    "mousemove": Gdk.EventType.MOTION_NOTIFY,
    "mouseup": Gdk.EventType.BUTTON_RELEASE,
}
HOUR_MS = 3_600_000


def focus(view: Gtk.Widget) -> None:
    """Without a window manager, no window would be active. This way, all are."""
    window = view.get_toplevel()
    event = new_event(Gdk.EventType.FOCUS_CHANGE, window)
    event.focus_change.in_ = True
    window.event(event)
    view.grab_focus()


def send(view: Gtk.Widget, given: dict) -> None:
    """`given` has the members of a DOM event, and `clickCount`."""
    event = new_event(TYPES[given["type"]], view)
    state = sum(mask for name, mask in MODIFIERS.items() if given[name])
    if "key" in given:
        describe_key(event.key, given["key"])
        event.key.state = Gdk.ModifierType(state)
    else:
        pointer = event.motion if given["type"] == "mousemove" else event.button
        pointer.x = given["x"]
        pointer.y = given["y"]
        pointer.state = Gdk.ModifierType(state | (Gdk.ModifierType.BUTTON1_MASK if given["buttons"] & 1 else 0))
    if "clickCount" in given:
        event.button.button = given["button"] + 1
        # WebKit counts clicks by their time, which depends on the machine's load.
        Gtk.Settings.get_default().props.gtk_double_click_time = HOUR_MS if given["clickCount"] > 1 else 0
    view.event(event)


def describe_key(event: Gdk.EventKey, key: str) -> None:
    event.keyval = Gdk.unicode_to_keyval(ord(key)) if len(key) == 1 else Gdk.keyval_from_name(KEY_NAMES.get(key, key))
    _, places = Gdk.Keymap.get_for_display(Gdk.Display.get_default()).get_entries_for_keyval(event.keyval)
    event.hardware_keycode = places[0].keycode


def new_event(kind: Gdk.EventType, widget: Gtk.Widget) -> Gdk.Event:
    event = Gdk.Event.new(kind)
    event.any.window = widget.get_window()
    seat = widget.get_display().get_default_seat()
    is_key = kind in (Gdk.EventType.KEY_PRESS, Gdk.EventType.KEY_RELEASE)
    event.set_device(seat.get_keyboard() if is_key else seat.get_pointer())
    return event
