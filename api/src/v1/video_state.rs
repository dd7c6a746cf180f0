//! The names of a video's statuses, labels and warnings.
use model::privacy::visibility::Labels;

model::named! {
    pub(super) enum VideoStatus {
        Processing = "processing",
        Ready = "ready",
        Failed = "failed",
        Held = "held": "for review",
        TakenDown = "taken_down",
        NeedsConsent = "needs_consent": "the file has hidden parts that the site cannot remove; see `give_consent`",
    }
}

model::named! {
    pub(super) enum Label {
        Sensitive = "sensitive",
        AiGenerated = "ai_generated",
    }
}

model::named! {
    pub(super) enum LabelReason {
        FileMetadata = "file_metadata": "the file declares that it was made with AI",
    }
}

model::named! {
    pub(super) enum VideoWarning {
        HiddenContent = "hidden_content": "the file has parts that an editor has only hidden, and the site cannot remove them now",
    }
}

pub(super) fn label_names(labels: Labels) -> Vec<&'static str> {
    let sensitive = labels.is_sensitive.then_some(Label::Sensitive.name());
    let generated = labels.is_ai_generated.then_some(Label::AiGenerated.name());
    sensitive.into_iter().chain(generated).collect()
}
