// A long press with a finger or a pen. Safari on iOS has no `contextmenu` event for it.
import { useLayoutEffect, useRef } from "preact/hooks";

const PRESS_MS = 450;

/** Returns the event handlers of an element that calls `onPress`. Scrolling cancels the press. */
export function useLongPress(onPress) {
  const press = useRef({ timer: undefined, isTouch: false, isLong: false }).current;
  const cancel = () => clearTimeout(press.timer);
  useLayoutEffect(() => cancel, []);
  const complete = () => {
    cancel();
    if (!press.isLong) onPress();
    press.isLong = true;
  };
  return {
    onPointerDown({ pointerType }) {
      cancel();
      press.isTouch = pointerType !== "mouse";
      press.isLong = false;
      if (press.isTouch) press.timer = setTimeout(complete, PRESS_MS);
    },
    onPointerUp: cancel,
    onPointerCancel: cancel,
    onContextMenu(event) {
      if (!press.isTouch) return;
      event.preventDefault();
      complete();
    },
    // Otherwise the release would click whatever has opened under the finger.
    onTouchEnd: (event) => press.isLong && event.cancelable && event.preventDefault(),
  };
}
